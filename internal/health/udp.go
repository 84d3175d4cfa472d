package health

import (
	"context"
	"errors"
	"os"

	"github.com/ipvs-ha/ipvs-ha/internal/health/pinged"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func askUDP(c *ipvs.UDPCheck) question {
	payload, expect := payloadOf(c.Send), patternOf(c.Expect)
	return func(ctx context.Context, a *attempt) error {
		conn, err := a.dialUDP(ctx)
		if err != nil {
			return err
		}
		defer conn.Close()
		if _, err := conn.Write(payload); err != nil {
			return err
		}
		a.note("sent %d bytes", len(payload))
		packet := make([]byte, maxBody)
		if expect == nil {
			return a.awaitRefusal(ctx, conn, packet)
		}
		var mismatch error
		for {
			n, err := conn.Read(packet)
			switch {
			case errors.Is(err, os.ErrDeadlineExceeded) && mismatch != nil:
				return mismatch
			case err != nil:
				return err
			}
			a.note("answer %s", quote(packet[:n]))
			if expect.matches(packet[:n]) {
				return nil
			}
			mismatch = expect.mismatch("answer", packet[:n])
		}
	}
}

// awaitRefusal passes a server that answers, and a silent one unless its host is missing. The ICMP error
// for a missing host takes seconds, if it comes at all.
func (a *attempt) awaitRefusal(ctx context.Context, conn *conn, packet []byte) error {
	a.learnHost(ctx)
	search, cancel := context.WithCancel(ctx)
	defer cancel()
	found := make(chan error, 1)
	go func() { found <- a.findHost(search) }()
	n, err := conn.Read(packet)
	if err == nil {
		a.note("answer %s", quote(packet[:n]))
	}
	if !errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(ctx.Err(), context.Canceled) {
		cancel()
		<-found
		return err
	}
	a.note("no ICMP error")
	switch err := <-found; {
	case err == nil:
		a.note("the host is there")
	case !errors.Is(err, errNeverHeard):
		return err
	case a.trace == nil:
		a.memory.Set(a.host, pinged.Presumed)
	default:
		a.note("%v", err)
		a.trace.Presumed = a.doubt == nil
	}
	return a.doubt
}
