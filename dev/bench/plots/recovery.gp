# How long a cluster is split: of `bin/bench --write recovery`.
set title "Time until the cluster is whole again (median)"
set xlabel "milliseconds (logarithmic)" textcolor "#333333"
set lmargin 26
set grid noytics xtics
# Beside the shortest bars.
set key at graph 1, first 1.6 top right
set style fill solid noborder
set logscale x
set xrange [1:500000]
set yrange [8.6:-0.6]

side(y) = rows("recovery", "event", y)
plot side("ours") using 2:0:(1):2:($0 - 0.36):($0 - 0.02) with boxxyerror linestyle 1 title "native_gossip", \
     side("stock") using 2:0:(1):2:($0 + 0.02):($0 + 0.36) with boxxyerror linestyle 2 title "stock strategy", \
     side("ours") using 2:0:2:ytic(1) with labels left offset 0.4,0.45 notitle, \
     side("stock") using 2:0:2 with labels left offset 0.4,-0.45 notitle
