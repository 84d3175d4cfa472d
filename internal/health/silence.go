package health

import (
	"context"
	"errors"
	"net"
	"syscall"
	"time"
)

// A hearing says whether anything came back from a server, be it a refusal or an error status.
type hearing int8

const (
	something hearing = iota
	nothing
	// unclear is "no route to host" without a wait. A firewall that refuses new connections sends that. For a dead host,
	// it comes so soon only to a probe that has joined an earlier search for the neighbour.
	unclear
)

// refusalTime is longer than a firewall's refusal takes, and shorter than the search for a neighbour.
const refusalTime = 500 * time.Millisecond

// hearingOf classifies the error of a probe that has taken that long. connected means that it has got a TCP connection.
func hearingOf(err error, connected bool, took time.Duration) hearing {
	network, isNetwork := errors.AsType[net.Error](err)
	switch {
	case err == nil || connected:
		return something
	case errors.Is(err, syscall.EHOSTUNREACH) && took < refusalTime:
		return unclear
	case errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.ENETUNREACH), errors.Is(err, syscall.EHOSTDOWN):
		return nothing
	case errors.Is(err, errNoHost), errors.Is(err, errHostLost):
		return nothing
	case errors.Is(err, context.DeadlineExceeded), isNetwork && network.Timeout():
		return nothing
	}
	return something
}
