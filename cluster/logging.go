package cluster

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

const (
	repeatInterval = time.Minute // between two lines of one kind; lines in between are logged at debug level
	maxKinds       = 256
)

// A limitedLog logs a library's messages, each kind of message at most once a minute. The
// libraries repeat a warning with every attempt to reach a dead peer.
type limitedLog struct {
	log  *slog.Logger
	mu   sync.Mutex
	last map[string]time.Time // by kind of line
}

func newLimitedLog(log *slog.Logger) *limitedLog {
	return &limitedLog{log: log, last: map[string]time.Time{}}
}

func (l *limitedLog) line(level slog.Level, kind, message string, args ...any) {
	if level > slog.LevelDebug && !l.first(kind) {
		level = slog.LevelDebug
	}
	l.log.Log(context.Background(), level, message, args...)
}

func (l *limitedLog) first(kind string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.last[kind]) < repeatInterval {
		return false
	}
	if len(l.last) >= maxKinds {
		clear(l.last)
	}
	l.last[kind] = time.Now()
	return true
}

// raftLogger returns a logger for raft. It lowers raft's errors to warnings, because the node
// keeps running.
func raftLogger(log *slog.Logger) hclog.Logger {
	logger := hclog.NewInterceptLogger(&hclog.LoggerOptions{Output: io.Discard, Level: hclog.Off})
	logger.RegisterSink(raftSink{newLimitedLog(log)})
	return logger
}

type raftSink struct{ *limitedLog }

// Accept implements hclog.SinkAdapter.
func (s raftSink) Accept(_ string, level hclog.Level, message string, args ...any) {
	// Messages that fail have lines of their own.
	if message == "failed to contact" {
		return
	}
	to := slog.LevelDebug
	switch level {
	case hclog.Error:
		to = slog.LevelWarn
	case hclog.Warn:
		to = slog.LevelInfo
	}
	kind := message
	for i := 0; i+1 < len(args); i += 2 {
		if args[i] == "peer" || args[i] == "server-id" {
			kind += fmt.Sprint(args[i+1])
		}
	}
	s.line(to, kind, "raft: "+message, args...)
}

// gossipLog is an io.Writer for memberlist's log lines. It logs them at info level or lower,
// because the cluster does not depend on gossip.
type gossipLog struct{ *limitedLog }

// Write implements io.Writer.
func (g gossipLog) Write(line []byte) (int, error) {
	level, text := slog.LevelDebug, bytes.TrimSpace(line)
	for _, prefix := range []string{"[ERR] ", "[WARN] ", "[INFO] ", "[DEBUG] "} {
		if rest, ok := bytes.CutPrefix(text, []byte(prefix)); ok {
			text = rest
			if prefix == "[ERR] " || prefix == "[WARN] " {
				level = slog.LevelInfo
			}
			break
		}
	}
	kind, _, _ := bytes.Cut(text, []byte(": ")) // "memberlist: What happened: to whom"
	if rest := text[len(kind):]; len(rest) > 2 {
		what, _, _ := bytes.Cut(rest[2:], []byte(":"))
		kind = what
	}
	g.line(level, string(kind), string(text))
	return len(line), nil
}
