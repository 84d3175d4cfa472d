package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/miekg/dns"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// maxStray is the number of messages that a probe reads to find its answer. The others answer
// earlier queries from the same port.
const maxStray = 10

func askDNS(c *ipvs.DNSCheck) question {
	name, kind := dns.Fqdn(c.Name), cmp.Or(c.Type, "SOA")
	return func(ctx context.Context, a *attempt) error {
		number, found := dns.StringToType[kind]
		if !found {
			return noResult{fmt.Errorf("there is no DNS record type %s", kind)}
		}
		dial := a.dialUDP
		if c.Over == "tcp" {
			dial = a.dialTCP
		}
		conn, err := dial(ctx)
		if err != nil {
			return err
		}
		if c.Over != "tcp" {
			defer conn.Close()
		}
		stream := &dns.Conn{Conn: conn.Conn, UDPSize: dns.DefaultMsgSize}
		query := new(dns.Msg).SetQuestion(name, number)
		if err := stream.WriteMsg(query); err != nil {
			return err
		}
		a.note("sent a query for %s %s", name, kind)
		for range maxStray {
			answer, err := stream.ReadMsg()
			if answer != nil && answer.Truncated && answer.Id == query.Id {
				err = nil // it may end inside a record (RFC 1035, 4.2.1)
			}
			if _, malformed := errors.AsType[*dns.Error](err); malformed {
				return errors.New("the answer is not a DNS message")
			}
			if err != nil {
				return err
			}
			if answer.Id != query.Id || !answer.Response {
				continue
			}
			text := cmp.Or(dns.RcodeToString[answer.Rcode], fmt.Sprintf("rcode %d", answer.Rcode))
			a.note("answer %s with %d records", text, len(answer.Answer))
			if answer.Rcode != dns.RcodeSuccess {
				return fmt.Errorf("the answer is %s", text)
			}
			return nil
		}
		return errors.New("the answers do not belong to the query")
	}
}
