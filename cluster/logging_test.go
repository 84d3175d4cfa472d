package cluster

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
)

func TestLimitedLog(t *testing.T) {
	var out bytes.Buffer
	log := raftLogger(slog.New(slog.NewTextHandler(&out, nil)))
	for range 3 {
		log.Error("failed to heartbeat to", "peer", "a")
	}
	log.Error("failed to heartbeat to", "peer", "b")
	log.Named("x").With("k", "v").Warn("odd")
	log.Info("steady")
	log.Warn("failed to contact", "server-id", "a steady follower")
	if n := strings.Count(out.String(), "failed to heartbeat"); n != 2 {
		t.Errorf("%d lines for two peers:\n%s", n, out.String())
	}
	for _, want := range []string{"level=WARN", `level=INFO msg="raft: odd"`, "k=v"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in:\n%s", want, out.String())
		}
	}
	if strings.Contains(out.String(), "steady") || log.GetLevel() != hclog.Off {
		t.Errorf("steady state is not quiet:\n%s", out.String())
	}
	out.Reset()
	gossip := gossipLog{newLimitedLog(slog.New(slog.NewTextHandler(&out, nil)))}
	for i := range 3 {
		fmt.Fprintf(gossip, "[WARN] memberlist: Failed to join: %d\n", i)
	}
	fmt.Fprintln(gossip, "[DEBUG] memberlist: detail")
	if got := strings.Count(out.String(), "\n"); got != 1 || !strings.Contains(out.String(), "level=INFO") {
		t.Errorf("want one line at INFO, got:\n%s", out.String())
	}
}
