package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/miekg/dns"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// maxStray is the number of messages that a probe reads to find its answer. The others answer
// earlier queries from the same port.
const maxStray = 10

func askDNS(c *ipvs.DNSCheck) question {
	name, kind := dns.Fqdn(c.Name), cmp.Or(c.Type, "SOA")
	number, known := dns.StringToType[kind]
	wanted := wantedRecord{name: asReceived(name), kind: number, value: c.Expect}
	return func(ctx context.Context, a *attempt) error {
		if !known {
			return noResult{fmt.Errorf("there is no DNS record type %s", kind)}
		}
		overTCP := c.Over == "tcp"
		answer, err := a.queryDNS(ctx, name, number, overTCP)
		if err != nil || !c.NeedsRecord() {
			return err
		}
		err = wanted.findIn(answer)
		hasMore := answer.Truncated && !overTCP
		if err == nil || !hasMore {
			return err
		}
		a.note("the answer is truncated, so ask again over TCP")
		if answer, err = a.queryDNS(ctx, name, number, true); err != nil {
			return afterTruncation(err)
		}
		return wanted.findIn(answer)
	}
}

// afterTruncation explains why a check over UDP reports an error of TCP. It hides the errno, which would count as
// an ICMP error for the UDP port.
func afterTruncation(err error) error {
	switch {
	case isLocal(err), errors.Is(err, context.Canceled):
		return err
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded):
		return errors.New("the answer is truncated, and over TCP: timeout")
	}
	return errors.New("the answer is truncated, and over TCP: " + reasonOf(err, 0))
}

// queryDNS returns the server's answer, unless that has an error code.
func (a *attempt) queryDNS(ctx context.Context, name string, kind uint16, overTCP bool) (*dns.Msg, error) {
	dial := a.dialUDP
	if overTCP {
		dial = a.dialTCP
	}
	conn, err := dial(ctx)
	if err != nil {
		return nil, err
	}
	if !overTCP {
		defer conn.Close()
	}
	stream := &dns.Conn{Conn: conn.Conn, UDPSize: dns.DefaultMsgSize}
	query := new(dns.Msg).SetQuestion(name, kind)
	if err := stream.WriteMsg(query); err != nil {
		return nil, err
	}
	a.note("sent a query for %s %s", name, dns.Type(kind))
	for range maxStray {
		answer, err := stream.ReadMsg()
		if answer != nil && answer.Truncated && answer.Id == query.Id {
			err = nil // it may end inside a record (RFC 1035, 4.2.1)
		}
		if _, malformed := errors.AsType[*dns.Error](err); malformed {
			return nil, errors.New("the answer is not a DNS message")
		}
		if err != nil {
			return nil, err
		}
		if answer.Id != query.Id || !answer.Response {
			continue
		}
		text := cmp.Or(dns.RcodeToString[answer.Rcode], fmt.Sprintf("rcode %d", answer.Rcode))
		a.note("answer %s with %d records", text, len(answer.Answer))
		if answer.Rcode != dns.RcodeSuccess {
			return nil, fmt.Errorf("the answer is %s", text)
		}
		return answer, nil
	}
	return nil, errors.New("the answers do not belong to the query")
}
