package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/smtp"
	"net/textproto"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func askSMTP(c *ipvs.SMTPCheck) question {
	return func(ctx context.Context, a *attempt) error {
		conn, err := a.dialTCP(ctx)
		if err != nil {
			return err
		}
		defer conn.Close()
		client, err := smtp.NewClient(conn, "")
		if err != nil {
			return smtpError(conn.cause(err), "220")
		}
		a.note("greeted")
		if err := client.Hello(cmp.Or(c.Helo, "ipvs-ha")); err != nil {
			return smtpError(conn.cause(err), "250")
		}
		a.note("EHLO accepted")
		_ = client.Quit() // polite; the server has already passed
		return nil
	}
}

func smtpError(err error, want string) error {
	if answer, ok := errors.AsType[*textproto.Error](err); ok {
		return fmt.Errorf("status %d %s, want %s", answer.Code, quote(answer.Msg), want)
	}
	return err
}
