package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
)

// callLife is how long a node's request proves that its agent runs. It covers a few rounds of hellos.
const callLife = 5 * time.Second

// MuteRemedy is the advice for a node that does not answer on an open connection.
const MuteRemedy = "check that its agent does not hang, and that the path's MTU is at least 1280: ipvs-ha doctor"

// A blockWatch finds nodes that do not answer although their agents run, as behind a firewall that drops only incoming
// connections. Such a node has sent a request between two rounds of hellos that it did not answer, which a node that
// starts or stops does not do.
type blockWatch struct {
	mu     sync.Mutex
	silent map[string]silence // by address: the targets that did not answer the last round
}

type silence struct {
	called  time.Time // its last request during the silence; zero: none
	blocked bool
	mute    bool // the connection was open, so no firewall has shut the port
}

// called notes a request of the node at address.
func (w *blockWatch) called(address string, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if s, ok := w.silent[address]; ok {
		s.called = now
		w.silent[address] = s
	}
}

// calls reports whether the node at address has lately sent a request, although it did not answer the last round.
func (w *blockWatch) calls(address string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return time.Since(w.silent[address].called) < callLife
}

// begin is called before a round of hellos. The result takes the errors of those that have not answered, by address.
func (w *blockWatch) begin(now time.Time) (end func(silent map[string]error)) {
	w.mu.Lock()
	before := maps.Clone(w.silent)
	w.mu.Unlock()
	return func(silent map[string]error) {
		w.mu.Lock()
		defer w.mu.Unlock()
		next := make(map[string]silence, len(silent))
		for address, err := range silent {
			runs, mute := now.Sub(before[address].called) < callLife, hasConnected(err)
			next[address] = silence{called: w.silent[address].called, blocked: runs && !mute, mute: mute}
		}
		w.silent = next
	}
}

// list returns the sorted addresses that did not answer the last round, and those of them that are blocked.
func (w *blockWatch) list() (silent, blocked []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	silent = slices.Sorted(maps.Keys(w.silent))
	for _, address := range silent {
		if w.silent[address].blocked {
			blocked = append(blocked, address)
		}
	}
	return silent, blocked
}

// isMute reports whether the node at address has left the last round unanswered on an open connection.
func (w *blockWatch) isMute(address string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.silent[address].mute
}

// hasConnected reports whether a request has failed after TCP's handshake.
func hasConnected(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return !ok || op.Op != "dial"
}

// isSilence reports whether err means that no answer has come. A node that refuses this one has answered.
func isSilence(err error) bool {
	for _, sign := range []error{context.DeadlineExceeded, os.ErrDeadlineExceeded, syscall.ECONNREFUSED, syscall.EHOSTUNREACH, syscall.ENETUNREACH, syscall.EPERM, syscall.EACCES} {
		if errors.Is(err, sign) {
			return true
		}
	}
	return false
}

// noteCaller takes note of a hello request. Its body is the caller's entry, or empty. That is the only way to learn the
// name of a member that has never answered. An error refuses the caller, whose status then names the cause.
func (p *peerMonitor) noteCaller(from peer.Preface, body []byte, member bool) error {
	p.blocks.called(from.Address, time.Now())
	var e entry
	if !member || len(body) > maxEntry || json.Unmarshal(body, &e) != nil || e.ID != from.ID || e.ID == p.id {
		return nil
	}

	if p.book.get(e.ID).Name == "" {
		p.book.learn(e)
	}
	p.excluded.learn(e)
	if p.excluded.covers(e) {
		return fmt.Errorf("%w: %s", ErrRefused, exclusionOf(e))
	}
	return nil
}

// maxEntry is the length in bytes of the longest entry that noteCaller reads.
const maxEntry = 16 << 10

// explainSilence adds to the reason for waiting which addresses do not answer, and in which direction.
func (p *peerMonitor) explainSilence(waiting string, answers map[string]hello) string {
	const open = "; allow incoming TCP and UDP to that port in the firewall"
	var shutOut []string
	for _, h := range answers {
		if slices.Contains(h.Blocked, p.cfg.advertised()) {
			shutOut = append(shutOut, h.Name)
		}
	}
	slices.Sort(shutOut)
	reason, lacksNodes := strings.CutSuffix(waiting, p.cfg.startOthers())
	silent, blocked := p.blocks.list()
	switch mute := slices.IndexFunc(silent, p.blocks.isMute); {
	case len(shutOut) > 0:
		return fmt.Sprintf("%s; connections from %s to this node at %s are blocked, but the other direction works%s", reason, strings.Join(shutOut, ", "), p.cfg.advertised(), open)
	case len(blocked) > 0:
		return fmt.Sprintf("%s; connections from this node to %s are blocked, but the other direction works%s there", reason, strings.Join(blocked, ", "), open)
	case mute >= 0:
		return fmt.Sprintf("%s; %s accepts connections, but does not answer; %s", reason, silent[mute], MuteRemedy)
	case lacksNodes && len(silent) > 0:
		return fmt.Sprintf("%s; no answer from %s%s", reason, strings.Join(silent[:min(len(silent), WantedVoters)], ", "), p.cfg.startOthers())
	}
	return waiting
}
