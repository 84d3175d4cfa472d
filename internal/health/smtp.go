package health

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"strconv"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// askSMTP does without net/smtp, which refuses replies without text, and hangs up without QUIT after
// a greeting that turns it away.
func askSMTP(c *ipvs.SMTPCheck) question {
	name := cmp.Or(c.Helo, "ipvs-ha")
	return func(ctx context.Context, a *attempt) error {
		conn, err := a.dialTCP(ctx)
		if err != nil {
			return err
		}
		replies := bufio.NewReader(conn)
		command := func(line string, want int) error {
			if _, err := io.WriteString(conn, line+"\r\n"); err != nil {
				return err
			}
			return readReply(replies, want)
		}
		a.goodbye = func() { _ = command("QUIT", 221) }
		if err := readReply(replies, 220); err != nil {
			return err
		}
		a.note("greeted")
		if err = command("EHLO "+name, 250); err == nil {
			a.note("EHLO accepted")
		} else if conn.failed == nil && command("HELO "+name, 250) == nil {
			a.note("HELO accepted")
			return nil
		}
		return err
	}
}

// readReply reads all lines of a reply, and returns an error unless it has the wanted status.
func readReply(r *bufio.Reader, want int) error {
	for continued := false; ; continued = true {
		line, err := readLine(r)
		if err != nil {
			return err
		}
		status, _ := strconv.Atoi(line[:min(len(line), 3)])
		switch {
		case status < 100 || len(line) > 3 && line[3] != ' ' && line[3] != '-':
			if !continued { // some banners have lines without a status
				return fmt.Errorf("the server does not speak SMTP: %s", quote(line))
			}
		case len(line) > 3 && line[3] == '-':
		case status != want:
			return fmt.Errorf("status %d %s, want %d", status, quote(line[min(len(line), 4):]), want)
		default:
			return nil
		}
	}
}
