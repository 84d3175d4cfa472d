package cluster

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func TestLibrariesLogOnlyLocalTrouble(t *testing.T) {
	var out bytes.Buffer
	to := slog.New(slog.NewTextHandler(&out, nil))
	log := raftLogger(to)
	for range 3 {
		log.Error("failed to heartbeat to", "peer", "a")
		log.Error("failed to make requestVote RPC", "target", raft.Server{})
		log.Error("failed to decode incoming command", "error", syscall.ECONNRESET)
		log.Error("failed to get log", "index", 1, "error", raft.ErrLogNotFound)
		log.Error("failed to append to logs", "stored", []byte{1}, "error", syscall.EIO)
		log.Warn("Election timeout reached, restarting election")
		fmt.Fprintln(gossipLog{to}, "[WARN] memberlist: Refuting a dead message")
	}
	if got := out.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, `level=WARN msg="raft: failed to append to logs"`) {
		t.Errorf("want one warning about the disk, got:\n%s", got)
	}
}

func TestPlannedStopExcusesOneRun(t *testing.T) {
	var s plannedStops
	var h hello
	s.runs.Store("a", "7")
	for i, want := range []bool{true, false} {
		h.Run.ID = uint64(7 + i)
		s.noteReturns(map[string]hello{"a": h}, time.Hour)
		if got := s.stopped("a"); got != want || s.stopped("b") {
			t.Errorf("run %d answers: stopped is %v, want %v", h.Run.ID, got, want)
		}
	}
}

func TestStartWithoutTheOthersWarnsOnce(t *testing.T) {
	var out bytes.Buffer
	n := &Node{base: &base{work: t.Context(), log: slog.New(slog.NewTextHandler(&out, nil))}}
	alone := State{Members: []Member{{ID: "a", Name: "d1", Reachable: true}, {ID: "b", Name: "d2"}}}
	n.logMembers(State{}, State{Leader: "a", Members: alone.Members}) // a new member, which was not asked yet
	n.logMembers(State{}, alone)
	n.logMembers(alone, alone)
	if got := out.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, `level=WARN msg="a member does not answer" node=d2`) {
		t.Errorf("want one warning about d2, got:\n%s", got)
	}
}
