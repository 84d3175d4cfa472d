// Package health probes real servers. It answers one question: does each destination of a table
// answer this director?
//
// The package reports results and decides nothing: package judge turns results into the weights of
// destinations.
//
// The goroutine of Prober.Run owns the schedule and the counters of all targets. It also opens the
// connections of TCP checks that neither send nor expect anything. The kernel resets these as soon as
// the server's kernel has answered: they show that the server is listening, not that its program works.
// Every other probe has a goroutine of its own, in which a question asks the server. There is one file
// for each kind of question. The goroutine reports the outcome first, and then ends the connection in a
// way that leaves no error in the server's log.
//
// A new kind of check needs its file here and a case in definition.go. It also touches ipvs/check.go,
// ipvs/checkkinds.go, configs/checks.go, configs/formatchecks.go, configs/hints.go and
// internal/model/feature/levels.go.
package health
