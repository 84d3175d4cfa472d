package health

import (
	"context"
	"errors"
	"os"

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

// awaitRefusal passes a server that answers, and a silent one whose host is there. The ICMP error
// for a missing host takes seconds, if it comes at all.
func (a *attempt) awaitRefusal(ctx context.Context, conn *conn, packet []byte) error {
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
	if err := <-found; err != nil {
		return err
	}
	a.note("the host is there")
	return a.doubt
}
