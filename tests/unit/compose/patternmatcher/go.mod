module metalswarm/tests/patternmatcher

go 1.27.0

require github.com/moby/patternmatcher v0.6.1
