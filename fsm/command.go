package fsm

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"
	"unicode/utf8"

	"github.com/ipvs-ha/ipvs-ha/internal/strictjson"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Version is the format version of the commands and snapshots that this release writes. A
// new optional field keeps the version, but needs a new level; see MaxLevel.
const Version = 1

// Limits of a command.
const (
	// MaxCommandSize bounds a log entry, and with it the changes that one command can make,
	// in bytes. A larger new table takes several entries.
	MaxCommandSize = 256 << 10
	MaxID          = 64              // bytes
	MaxBy          = 128             // bytes
	MaxMessage     = ipvs.MaxComment // bytes
)

// Command is one write. It is applied as a whole or not at all.
type Command struct {
	V          int        // format version; 0 means Version
	ID         string     // 1 to MaxID visible ASCII characters, chosen by the client; a retry has the same ID
	By         string     // who asked, for people to read; at most MaxBy bytes, may be empty
	IfRevision *uint64    // refuse the command unless the table has this revision; nil: any revision
	Limit      *LossLimit // refuse a Replace that loses more services; nil: no limit
	Request    Request    // an Edit, a Replace, a Rollback, a Confirm, a Configure, a DrainServers, a ChangeTokens, a Report, a Placed, an Expire or a Raise

	// The history shows these fields with the change. They need levelHistory, and may all be zero.
	Time    time.Time    // when the change was proposed, by the clock of Node
	Node    string       // the node that proposed the change; at most MaxBy bytes
	Message string       // the reason, for people; at most MaxMessage bytes
	Confirm ipvs.Seconds // an Edit or Replace must be confirmed within this time, at most MaxConfirm; 0: no confirmation

	// Only limits an Edit, Replace or Rollback to a part of the table, and keeps the rest. It needs
	// levelTokens. The command is refused with ErrOutside if it would change something else.
	Only ipvs.Scope
	// Team is the scope of a limited caller. The names that its change takes from others become local; see
	// ipvs.LocalName. It needs levelTeams.
	Team ipvs.Scope
	// Spared has the servers to which a change of the table gives the default delay. The agent chooses them, because that
	// takes a clock and the kernels' counters. It needs feature.Servers, and a retry may differ in it.
	Spared ipvs.Spared

	size int // bytes of the log entry; set by decode
}

// Encode returns c as one log entry. The error is a *Rejection; it matches ErrTooLarge
// when c does not fit into one entry. Entries splits a new table that is too large.
func (c Command) Encode() ([]byte, error) { return c.encode(MaxCommandSize) }

func (c Command) encode(limit int) ([]byte, error) {
	if c.V == 0 {
		c.V = Version
	}
	if err := c.check(); err != nil {
		return nil, err
	}
	return c.marshal(limit)
}

// marshal encodes c without checking it.
func (c Command) marshal(limit int) ([]byte, error) {
	e := envelope{
		V: c.V, ID: c.ID, By: portable(c.By), IfRevision: c.IfRevision, Limit: c.Limit,
		Time: c.Time, Node: portable(c.Node), Message: portable(c.Message), Confirm: c.Confirm, Only: c.Only, Team: c.Team,
		Spared: c.Spared,
	}
	request, err := json.Marshal(c.Request)
	if err != nil {
		return nil, reject(Invalid, fmt.Errorf("encode the command: %w", err))
	}
	*kindOf(c.Request).field(&e) = request
	data, err := json.Marshal(e)
	if err != nil {
		return nil, reject(Invalid, fmt.Errorf("encode the command: %w", err))
	}
	if len(data) > limit {
		return nil, tooLarge(len(data), limit)
	}
	return data, nil
}

func tooLarge(size, limit int) *Rejection {
	return reject(Invalid, fmt.Errorf("%w: the command has %d bytes as a log entry, the limit is %d; only a whole new table may be larger", ErrTooLarge, size, limit))
}

// DecodeCommand reads a log entry that Encode or Entries returned. Unknown fields and
// trailing data are errors. The error is a *Rejection, with code Unsupported for a different
// format version. Only State.Check tells whether the state allows the command.
func DecodeCommand(data []byte) (Command, error) {
	c, _, err := decode(data)
	return c, err
}

func decode(data []byte) (Command, digest, error) {
	if len(data) > MaxCommandSize {
		return Command{}, digest{}, tooLarge(len(data), MaxCommandSize)
	}
	var e envelope
	if err := strictjson.Decode(data, &e); err != nil {
		var other struct{ V int }
		if json.Unmarshal(data, &other) == nil && other.V != Version {
			return Command{}, digest{}, unsupported(other.V)
		}
		return Command{}, digest{}, reject(Invalid, fmt.Errorf("decode the command: %w", err))
	}
	c := Command{
		V: e.V, ID: e.ID, By: e.By, IfRevision: e.IfRevision, Limit: e.Limit,
		Time: e.Time, Node: e.Node, Message: e.Message, Confirm: e.Confirm, Only: e.Only, Team: e.Team, Spared: e.Spared, size: len(data),
	}
	if c.V != Version {
		return Command{}, digest{}, unsupported(c.V)
	}
	var sum digest
	for i := range kinds {
		k := &kinds[i]
		text := *k.field(&e)
		if len(text) == 0 || string(text) == "null" {
			continue
		}
		if c.Request != nil {
			return Command{}, digest{}, reject(Invalid, errNotOne)
		}
		var err error
		if c.Request, err = k.decode(text); err != nil {
			return Command{}, digest{}, reject(Invalid, fmt.Errorf("decode %s: %w", k.name, err))
		}
		if k.remembered {
			sum = digestOf(e.IfRevision, k.digest, text)
		}
	}
	if err := c.check(); err != nil {
		return Command{}, digest{}, err
	}
	return c, sum, nil
}

var errNotOne = errors.New("a command must hold either changes, a new table, a rollback, a confirmation, settings of directors, drains, tokens, verdicts or a level")

// check reports what is wrong with c in any state, as a *Rejection.
func (c Command) check() error {
	if c.V != Version {
		return unsupported(c.V)
	}
	var errs []error
	if len(c.ID) == 0 || len(c.ID) > MaxID {
		errs = append(errs, fmt.Errorf("the write id has %d characters, want 1 to %d", len(c.ID), MaxID))
	}
	for i := range len(c.ID) {
		if c.ID[i] <= ' ' || c.ID[i] > '~' {
			errs = append(errs, fmt.Errorf("the write id %q must contain only visible ASCII characters", c.ID))
			break
		}
	}
	for _, text := range []struct {
		name, value string
		limit       int
	}{{"author", c.By, MaxBy}, {"node", c.Node, MaxBy}, {"message", c.Message, MaxMessage}} {
		if len(text.value) > text.limit || !utf8.ValidString(text.value) || !printable(text.value) {
			errs = append(errs, fmt.Errorf("the %s must be printable text of at most %d bytes", text.name, text.limit))
		}
	}
	k := kindOf(c.Request)
	if k == nil {
		errs = append(errs, errNotOne)
	} else {
		errs = append(errs, c.Request.check(c))
	}
	if c.Limit != nil {
		if k != nil && !k.replaces {
			errs = append(errs, errors.New("only a new table can have a limit of lost services"))
		}
		errs = append(errs, c.Limit.check())
	}
	if c.Confirm > MaxConfirm || c.Confirm > 0 && k != nil && !k.edits {
		errs = append(errs, fmt.Errorf("only changes and a new table can wait for a confirmation, at most %s", MaxConfirm))
	}
	if len(c.Only) > 0 && k != nil && !k.limited {
		errs = append(errs, errors.New("only changes of the table can be limited to a part of it"))
	}
	errs = append(errs, c.Only.Validate(), c.Team.Validate())
	if err := errors.Join(errs...); err != nil {
		return reject(Invalid, err)
	}
	return nil
}
