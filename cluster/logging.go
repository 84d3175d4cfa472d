package cluster

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// repeatInterval is the time between two warnings with the same message; raft repeats one with every attempt.
const repeatInterval = time.Minute

// raftLogger returns a logger for raft. Errors of this node itself, as of its disk, are warnings, and the rest is for debugging.
func raftLogger(log *slog.Logger) hclog.Logger {
	logger := hclog.NewInterceptLogger(&hclog.LoggerOptions{Output: io.Discard, Level: hclog.Off})
	logger.RegisterSink(&raftSink{log: log})
	return logger
}

type raftSink struct {
	log    *slog.Logger
	warned sync.Map // the time.Time for each message; those are constants
}

// Accept implements hclog.SinkAdapter.
func (s *raftSink) Accept(_ string, level hclog.Level, message string, args ...any) {
	// Messages that fail have lines of their own.
	if message == "failed to contact" {
		return
	}
	to := slog.LevelDebug
	if level == hclog.Error && !isRoutine(message, args) {
		if last, ok := s.warned.Load(message); !ok || time.Since(last.(time.Time)) >= repeatInterval {
			s.warned.Store(message, time.Now())
			to = slog.LevelWarn
		}
	}
	s.log.Log(context.Background(), to, "raft: "+message, args...)
}

// isRoutine reports whether any restart of a member can cause an error of raft. logMembers names those that fall silent.
func isRoutine(message string, args []any) bool {
	switch message {
	case "failed to accept connection", "failed to decode incoming command", "failed to flush response":
		return true
	}
	return slices.ContainsFunc(args, func(arg any) bool {
		err, _ := arg.(error)
		return arg == "peer" || arg == "target" || errors.Is(err, raft.ErrLogNotFound) // a snapshot is sent instead
	})
}

// gossipLog is an io.Writer for memberlist's log lines. They are for debugging: the cluster does not depend on gossip.
type gossipLog struct{ log *slog.Logger }

// Write implements io.Writer.
func (g gossipLog) Write(line []byte) (int, error) {
	g.log.Debug(string(bytes.TrimSpace(line)))
	return len(line), nil
}
