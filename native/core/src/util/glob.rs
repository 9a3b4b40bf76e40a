//! Patterns for node names.

use std::{iter::Peekable, str::Chars};

/// A pattern: `*` matches any characters or none, `?` exactly one. Letters are case-sensitive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Glob(Box<str>);

impl Glob {
    pub fn new(pattern: &str) -> Self {
        Self(pattern.into())
    }

    /// Whether the whole text matches.
    ///
    /// After a mismatch, the last `*` takes one more character; no earlier `*` could do better. So
    /// the work is bounded by the product of both lengths.
    pub fn matches(&self, text: &str) -> bool {
        let mut pattern = self.0.chars().peekable();
        let mut text = text.chars();
        let mut last_star: Option<Star<'_>> = None;
        loop {
            if pattern.next_if_eq(&'*').is_some() {
                last_star = Some(Star { pattern: pattern.clone(), text: text.clone() });
                continue;
            }
            match (text.next(), pattern.next()) {
                (None, None) => return true,
                (Some(found), Some(wanted)) if wanted == '?' || wanted == found => continue,
                _mismatch => {}
            }
            let Some(star) = &mut last_star else { return false };
            if star.text.next().is_none() {
                return false;
            }
            pattern = star.pattern.clone();
            text = star.text.clone();
        }
    }
}

/// Where to go on after a `*`: the rest of the pattern, and the text that the `*` hasn't taken yet.
struct Star<'a> {
    pattern: Peekable<Chars<'a>>,
    text: Chars<'a>,
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// A naive recursive matcher, with which the test compares [`Glob::matches`].
    fn matches(pattern: &[char], text: &[char]) -> bool {
        match pattern {
            [] => text.is_empty(),
            ['*', rest @ ..] => (0..=text.len()).any(|n| matches(rest, &text[n..])),
            ['?', rest @ ..] => !text.is_empty() && matches(rest, &text[1..]),
            [c, rest @ ..] => text.first() == Some(c) && matches(rest, &text[1..]),
        }
    }

    #[test]
    fn a_pattern_matches_the_whole_name_or_nothing() {
        let cases = [
            ("*", "any@host", true),
            ("app-*@10.0.*", "app-1@10.0.0.7", true),
            ("app-*@10.0.*", "app@10.0.0.7", false),
            ("app-*@10.0.*", "app-1@10.1.0.7", false),
            ("web-?@*", "web-1@x", true),
            ("web-?@*", "web-12@x", false),
            ("web-?@*", "web-@x", false),
            ("app@host", "app@hos", false),
            ("app@host", "app@host1", false),
            ("App@host", "app@host", false),
            ("?@ö?", "a@öt", true),
            ("", "", true),
            ("", "a", false),
            ("**a**", "bab", true),
        ];
        for (pattern, text, expected) in cases {
            assert_eq!(Glob::new(pattern).matches(text), expected, "{pattern} {text}");
        }
    }

    #[test]
    fn a_pattern_made_to_take_long_does_not() {
        let pattern = Glob::new(&"*a".repeat(127));
        assert!(pattern.matches(&"a".repeat(255)));
        assert!(!pattern.matches(&("a".repeat(254) + "b")));
        assert!(!pattern.matches(&("a".repeat(126) + &"b".repeat(129))));
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            failure_persistence: None,
            ..ProptestConfig::with_cases(2000)
        })]
        #[test]
        fn it_matches_what_the_plainest_reading_matches(
            pattern in "[ab*?ö]{0,8}",
            text in "[abö]{0,10}",
        ) {
            let chars = |text: &str| text.chars().collect::<Vec<_>>();
            let expected = matches(&chars(&pattern), &chars(&text));
            prop_assert_eq!(Glob::new(&pattern).matches(&text), expected);
        }
    }
}
