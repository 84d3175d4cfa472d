package agent_test

import (
	"context"
	"fmt"
	"net"
	"net/textproto"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

// mailServer accepts mail for everybody but gone@x.test. It returns its address, and a function that lists the mails.
func mailServer(t *testing.T) (string, func() []string) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	var mu sync.Mutex
	var mails []string
	serve := func(c *textproto.Conn) {
		defer c.Close()
		for reply := "220 test"; c.PrintfLine("%s", reply) == nil; {
			switch line, err := c.ReadLine(); {
			case err != nil:
				return
			case line == "RCPT TO:<gone@x.test>":
				reply = "550 unknown"
			case line == "DATA":
				_ = c.PrintfLine("354 go on")
				text, _ := c.ReadDotBytes()
				mu.Lock()
				mails = append(mails, strings.ReplaceAll(string(text), "=\n", ""))
				mu.Unlock()
				fallthrough
			default:
				reply = "250 ok"
			}
		}
	}
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go serve(textproto.NewConn(conn))
		}
	}()
	return l.Addr().String(), func() []string { mu.Lock(); defer mu.Unlock(); return slices.Clone(mails) }
}

// TestOneNodeMailsForTheCluster: all directors see a dead real server and a dead member, and one mails about each.
func TestOneNodeMailsForTheCluster(t *testing.T) {
	t.Parallel()
	address, mails := mailServer(t)
	nodes := startConfigured(t, func(cfg *configs.Config) {
		cfg.Mail.To, cfg.Mail.Server = []string{"ops@x.test", "gone@x.test"}, address
	}, memkernel.New(), memkernel.New(), memkernel.New())
	server, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	doc, err := configs.ParseTable(fmt.Appendf(nil, `{checks: {tcp: {tcp: {}, interval: 200ms, timeout: 30s}}, services: [
		{service: "tcp://10.9.0.100:80", vip: false, scheduler: rr, checks: [tcp], destinations: [{address: %q, forward: masq}]}]}`, server.Addr()), "table")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := nodes[0].client.Write(t.Context(), api.Write{Replace: &doc}); err != nil {
		t.Fatal(err)
	}
	awaitWeights(t, nodes, 1)
	status := nodes[0].fullStatus(t)
	i := slices.IndexFunc(nodes, func(n *node) bool { return n.name == status.Leader })
	active, standby, dead := nodes[i], nodes[(i+1)%3], nodes[(i+2)%3]
	server.Close()
	dead.stop()

	wanted := []string{"servers-down: " + server.Addr().String(), "services-down: tcp://10.9.0.100:80", "fault: " + dead.name + ": cannot be reached"}
	await(t, "the events, and the fault of the refused recipient", func(ctx context.Context) error {
		events, _ := active.client.Events(ctx, api.EventQuery{})
		for _, want := range wanted {
			if !slices.ContainsFunc(events.Events, func(e api.Event) bool { return strings.HasPrefix(e.Kind+": "+e.Cause, want) }) {
				return fmt.Errorf("no %q in %+v", want, events.Events)
			}
		}
		status, _ := standby.client.Status(ctx)
		if status.Serving == nil || status.Serving.Node != active.name ||
			!slices.ContainsFunc(status.Faults, func(f api.Fault) bool { return f.Code == "notify" && !f.Blocks }) {
			return fmt.Errorf("%+v", status)
		}
		return nil
	})
	standby.stop() // a stopping agent sends what it has
	active.stop()
	for _, want := range wanted {
		got := slices.DeleteFunc(mails(), func(m string) bool { return !strings.Contains(m, want) })
		if len(got) != 1 || !strings.Contains(got[0], "Subject: ipvs-ha test: "+active.name) {
			t.Errorf("%d mails with %q, want one from %s:\n%s", len(got), want, active.name, mails())
		}
	}
}
