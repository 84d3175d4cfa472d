// Package servers decides which real servers get traffic: by their health checks, and by the operator's drains.
//
// Each director has a Checker. Besides the prober, it has seven goroutines, and each is the only writer of its result:
//   - checker.go turns the results of the probes into verdicts, and those into the table for the kernel;
//   - report.go proposes the verdicts of the active director to the cluster;
//   - secondopinion.go asks the other directors whether only this one has lost a server;
//   - shortfall.go decides whether this director stops serving groups, because it reaches too few servers;
//   - pinged.go stores which hosts answer pings, and asks the other directors about the rest;
//   - takeovers.go stores which services come from another program, and have not passed their checks here;
//   - surveyloop.go describes the servers for status and in events. Nothing waits for it.
//
// Every node has an Inspector, which answers the API and asks the active director where it must.
//
// A server without a verdict would count as healthy, so a new table reaches the converge loop only through the Checker,
// as a Ruling. With groups, the leader judges the real servers for all directors.
package servers
