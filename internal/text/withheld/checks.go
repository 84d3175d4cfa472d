package withheld

import (
	"cmp"
	"encoding/hex"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Mark stands for a value that the reader may not see. It takes the value's own place, and is valid there: clients
// refuse unknown fields and invalid tables, and pass on only what they know.
const Mark = "(withheld)"

var markMD5 = hex.EncodeToString([]byte(Mark + "      "))

// OfCheck returns the values of c that may be secret, and that a server or a command can repeat.
func OfCheck(c ipvs.Check) []string {
	var send ipvs.Payload
	switch {
	case c.TCP != nil:
		send = c.TCP.Send
	case c.UDP != nil:
		send = c.UDP.Send
	case c.HTTP != nil:
		secrets := slices.Collect(maps.Values(c.HTTP.Headers))
		if _, query, found := strings.Cut(c.HTTP.Path, "?"); found {
			secrets = append(secrets, query)
		}
		return secrets
	case c.Exec != nil:
		return slices.Concat(Arguments(Command(c.Exec.Run)), c.Exec.Args)
	}
	if data, _ := send.Bytes(); len(data) > 0 { // the check is valid
		return []string{string(data)}
	}
	return nil
}

// Checks returns the definitions with marks in all but those that are shown.
func Checks(list ipvs.Checks, shown func(ipvs.Check) bool) ipvs.Checks {
	markWith := func(change func(ipvs.Check) ipvs.Check) ipvs.Checks {
		return each(list, func(c ipvs.Check) ipvs.Check {
			if shown(c) {
				return c
			}
			return change(c)
		})
	}

	marked := markWith(mark)
	if len(marked) > 0 && marked.Validate() != nil { // marks can be longer than values, and the size has a limit
		marked = markWith(markOnce)
	}
	return marked
}

func each(list ipvs.Checks, change func(ipvs.Check) ipvs.Check) ipvs.Checks {
	list = slices.Clone(list)
	for i, c := range list {
		list[i] = change(c)
	}
	return list
}

// mark marks each value, so that whoever fills in one of them does not lose the others.
func mark(c ipvs.Check) ipvs.Check {
	switch {
	case c.TCP != nil:
		c.TCP = &ipvs.TCPCheck{Send: instead(c.TCP.Send, Mark), Expect: instead(c.TCP.Expect, Mark)}
	case c.UDP != nil:
		c.UDP = &ipvs.UDPCheck{Send: instead(c.UDP.Send, Mark), Expect: instead(c.UDP.Expect, Mark)}
	case c.HTTP != nil:
		h := *c.HTTP
		c.HTTP = &ipvs.HTTPCheck{
			Method: h.Method, Status: h.Status, Path: instead(h.Path, "/"+Mark), Host: instead(h.Host, Mark),
			Body: instead(h.Body, Mark), NotBody: instead(h.NotBody, Mark), MD5: instead(h.MD5, markMD5),
		}
		if len(h.Headers) > 0 {
			c.HTTP.Headers = map[string]string{"Withheld": Mark}
		}
		if t := h.TLS; t != nil {
			c.HTTP.TLS = &ipvs.TLSCheck{Verify: t.Verify, ServerName: instead(t.ServerName+t.CA+t.Cert+strings.Join(t.ALPN, ""), Mark)}
		}
	case c.Exec != nil && len(c.Exec.Args) > 0:
		return markOnce(c)
	}
	return c
}

func instead[T ~string](value, mark T) T {
	if value == "" {
		return ""
	}
	return mark
}

// markOnce replaces all values of c by one mark.
func markOnce(c ipvs.Check) ipvs.Check {
	switch {
	case c.TCP != nil:
		c.TCP = &ipvs.TCPCheck{Send: Mark}
	case c.UDP != nil:
		c.UDP = &ipvs.UDPCheck{Send: Mark}
	case c.HTTP != nil:
		c.HTTP = &ipvs.HTTPCheck{Host: Mark}
	case c.Exec != nil:
		c.Exec = &ipvs.ExecCheck{Run: c.Exec.Run, Args: []string{Mark}, AbsoluteWeight: c.Exec.AbsoluteWeight}
	}
	return c
}

// Marked reports whether c has a mark.
func Marked(c ipvs.Check) bool {
	var values []string
	switch h := c.HTTP; {
	case c.TCP != nil:
		values = []string{string(c.TCP.Send), c.TCP.Expect}
	case c.UDP != nil:
		values = []string{string(c.UDP.Send), c.UDP.Expect}
	case h != nil:
		values = slices.AppendSeq([]string{strings.TrimPrefix(h.Path, "/"), h.Host, h.Body, h.NotBody, h.MD5, cmp.Or(h.TLS, &ipvs.TLSCheck{}).ServerName}, maps.Values(h.Headers))
	case c.Exec != nil:
		values = c.Exec.Args
	}
	return slices.Contains(values, Mark) || slices.Contains(values, markMD5)
}

// Names returns the names of the checks that have a mark.
func Names(list ipvs.Checks) (names []string) {
	for _, c := range list {
		if Marked(c) {
			names = append(names, c.Name)
		}
	}
	return names
}

// Mistakes returns an error for each check that has a mark. Validation cannot refuse these: readers validate what they
// get, and log entries keep their meaning.
func Mistakes(list ipvs.Checks) (errs []*ipvs.FieldError) {
	for _, name := range Names(list) {
		errs = append(errs, &ipvs.FieldError{Path: "checks." + name, Reason: "has " + Mark +
			" in place of its values, because its reader may not see them; read the table again with the role operator for the whole cluster, as with: sudo ipvs-ha get"})
	}
	return errs
}

// Refuse joins the Mistakes.
func Refuse(list ipvs.Checks) error {
	var errs []error
	for _, e := range Mistakes(list) {
		errs = append(errs, e)
	}
	return errors.Join(errs...)
}

// AsSeen returns list with the marked form from seen for each check that would be seen that way.
func AsSeen(list, seen ipvs.Checks) ipvs.Checks {
	return each(list, func(c ipvs.Check) ipvs.Check {
		if other, _ := seen.Find(c.Name); Marked(other) && (other.Equal(mark(c)) || other.Equal(markOnce(c))) {
			return other
		}
		return c
	})
}
