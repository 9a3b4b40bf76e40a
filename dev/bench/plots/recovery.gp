# How long a cluster is split: of `bin/bench --write recovery`.
set terminal svg size 720,600 font "Helvetica,Arial,sans-serif,14" background "#ffffff" noenhanced
set title "Time until the cluster is whole again (median)"
set xlabel "milliseconds (logarithmic)" textcolor "#333333"
set lmargin 26
set grid noytics xtics
# Beside the shortest bars.
set key at graph 1, first 1.4 top right
set style fill solid noborder
set logscale x
set xrange [1:500000]
set yrange [8.6:-0.6]

side(y) = rows("recovery", "event", y)
plot side("ours") using 2:0:(1):2:($0 - 0.42):($0 - 0.16) with boxxyerror linestyle 1 title "native_gossip", \
     side("stock") using 2:0:(1):2:($0 - 0.13):($0 + 0.13) with boxxyerror linestyle 2 title "stock strategy", \
     side("authenticated") using 2:0:(1):2:($0 + 0.16):($0 + 0.42) with boxxyerror linestyle 4 title "AuthenticatedGossip", \
     side("ours") using 2:($0 - 0.29):2 with labels left offset 0.4,0 font ",12" notitle, \
     side("stock") using 2:0:2:ytic(1) with labels left offset 0.4,0 font ",12" notitle, \
     side("authenticated") using 2:($0 + 0.29):2 with labels left offset 0.4,0 font ",12" notitle
