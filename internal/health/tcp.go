package health

import (
	"context"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// maxExpect is the number of response bytes that are matched against ipvs.TCPCheck.Expect.
const maxExpect = 4 << 10

func askTCP(c *ipvs.TCPCheck) question {
	payload, expect := payloadOf(c.Send), patternOf(c.Expect)
	return func(ctx context.Context, a *attempt) error {
		conn, err := a.dialTCP(ctx)
		if err != nil {
			return err
		}
		if len(payload) > 0 {
			if _, err := conn.Write(payload); err != nil {
				return err
			}
			a.note("sent %d bytes", len(payload))
		}
		if expect == nil {
			return nil
		}
		return a.expect(conn, expect)
	}
}

// expect reads until the received bytes match the pattern.
func (a *attempt) expect(conn *conn, pattern *pattern) error {
	answer := make([]byte, 0, maxExpect)
	for {
		n, err := conn.Read(answer[len(answer):cap(answer)])
		if n > 0 && len(answer) == 0 {
			a.note("answer %s", quote(answer[:n]))
		}
		answer = answer[:len(answer)+n]
		switch {
		case n > 0 && pattern.matches(answer):
			return nil
		case len(answer) == cap(answer):
			return pattern.mismatch("answer", answer)
		case err != nil && len(answer) > 0 && !isLocal(err):
			return pattern.mismatch("answer", answer)
		case err != nil:
			return err
		}
	}
}

// payloadOf returns the bytes to send. ipvs.Check.Validate has checked them.
func payloadOf(p ipvs.Payload) []byte {
	data, _ := p.Bytes()
	return data
}
