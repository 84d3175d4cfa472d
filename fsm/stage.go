package fsm

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/strictjson"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A new table that is too large for one log entry is proposed as several parts and a
// commit. The state collects the parts in a stage, which users do not see. The commit then
// replaces the table at once, or changes nothing. Each part is decoded when it is applied,
// which keeps the commit fast. A backup travels in the same way, as parts with Data and a restore.
//
// Applying a part twice changes nothing, so a client that does not know whether a part was
// committed proposes the part again. Unfinished stages are dropped: the least recently used
// one when another stage needs its room, and each one after stageLife.

// Limits of stages.
const (
	maxStages = 4
	maxStaged = ipvs.MaxDocument // bytes of log entries, of all stages; only a backup may be larger, and is then alone
	maxParts  = 1024             // of one stage
	stageLife = 10_000           // log indexes since the last use of a stage
)

// stageName identifies the stage of a part, together with the id of the command.
type stageName struct {
	Sum   string `json:"sum"`   // SHA-256 over all parts in their order, hexadecimal; see chain
	Parts int    `json:"parts"` // 1 to maxParts
}

func (n stageName) check() error {
	if sum, err := hex.DecodeString(n.Sum); err != nil || len(sum) != sha256.Size {
		return fmt.Errorf("%q is not a SHA-256", n.Sum)
	}
	if n.Parts < 1 || n.Parts > maxParts {
		return fmt.Errorf("a table in %d parts, the limit is %d", n.Parts, maxParts)
	}
	return nil
}

// part is a Request that adds some services of a new table to a stage.
type part struct {
	stageName
	Number    int             `json:"number"`              // from 0
	Continues bool            `json:"continues,omitempty"` // the first service continues the last service of the previous part
	Services  json.RawMessage `json:"services"`
	Data      []byte          `json:"data,omitempty"` // of a backup file
}

// chain returns the sum over p and all parts before it. sum is the sum over the parts
// before p.
func (p *part) chain(sum digest) digest {
	h := sha256.New()
	h.Write(sum[:])
	continues := []byte{0}
	if p.Continues {
		continues[0] = 1
	}
	h.Write(continues)
	if len(p.Data) > 0 {
		h.Write(p.Data)
	} else {
		h.Write(p.Services)
	}
	return digest(h.Sum(nil))
}

// stage collects the parts of one table. It is immutable except for the end of pieces,
// where the next state appends; see remember.
type stage struct {
	id string // of the command
	stageName
	pieces []piece
	sum    digest // over pieces
	size   int    // bytes of their log entries
	used   uint64 // log index of the last part
}

// piece is a decoded part.
type piece struct {
	Continues bool           `json:"continues,omitempty"`
	Services  []ipvs.Service `json:"services"`
	Data      []byte         `json:"data,omitempty"`
}

func (p part) check(c Command) error {
	errs := []error{p.stageName.check()}
	if c.IfRevision != nil {
		errs = append(errs, errors.New("a part of a table has no condition; its commit has"))
	}
	if p.Number < 0 || p.Number >= p.Parts {
		errs = append(errs, fmt.Errorf("part %d of %d", p.Number, p.Parts))
	}
	return errors.Join(errs...)
}

// level ignores the services: apply checks them once they are decoded.
func (p part) level() int {
	if p.Data != nil {
		return levelExtended
	}
	return 0
}

// apply adds p to its stage. result.Staged is then the number of parts in the stage.
func (p part) apply(s State, c Command, result *Result) (State, error) {
	if first, ok := s.answered(c.ID); ok {
		*result = first
		result.Repeated, result.Staged, result.Rejected = true, p.Parts, nil
		return s, nil
	}
	at := s.findStage(c.ID, p.stageName)
	g := stage{id: c.ID, stageName: p.stageName}
	if at >= 0 {
		g = s.stages[at]
	}
	result.Staged = len(g.pieces)
	switch {
	case p.Number > len(g.pieces):
		return s, reject(NotStaged, fmt.Errorf("part %d of the table arrived, but only %d parts are present: earlier parts were lost, or dropped to make room", p.Number, len(g.pieces)))
	case p.Number == len(g.pieces):
		next := piece{Continues: p.Continues, Data: p.Data}
		if err := strictjson.Decode(p.Services, &next.Services); err != nil {
			return s, fmt.Errorf("decode part %d of the table: %w", p.Number, err)
		}
		if err := s.checkLevel(Replace{Services: next.Services}.level()); err != nil {
			return s, err
		}
		if g.size += c.size; g.size > maxStaged && len(p.Data) == 0 {
			return s, fmt.Errorf("the log entries of the new table have more than %d bytes, which is the limit", maxStaged)
		}
		g.pieces, g.sum = append(g.pieces, next), p.chain(g.sum)
		result.Staged++
	}
	g.used = s.index
	s.stages = makeRoom(s.without(at), g)
	return s, nil
}

// findStage returns the index of a stage in s.stages, or -1.
func (s State) findStage(id string, name stageName) int {
	return slices.IndexFunc(s.stages, func(g stage) bool { return g.id == id && g.stageName == name })
}

// makeRoom returns stages with g at the end, as the most recently used. It drops the oldest
// stages until the others fit.
func makeRoom(stages []stage, g stage) []stage {
	size := g.size
	for _, other := range stages {
		size += other.size
	}
	for len(stages) >= maxStages || len(stages) > 0 && size > maxStaged {
		size -= stages[0].size
		stages = stages[1:]
	}
	return append(slices.Clip(stages), g)
}

// without returns the stages except the one at i. -1 removes none.
func (s State) without(i int) []stage {
	if i < 0 {
		return s.stages
	}
	return slices.Concat(s.stages[:i], s.stages[i+1:])
}

// expire drops the stages that have not been used for stageLife.
func (s State) expire(index uint64) State {
	for len(s.stages) > 0 && index-s.stages[0].used > stageLife {
		s.stages = s.stages[1:]
	}
	return s
}

// stagesSection writes a line for each stage, and after it one line for each of its pieces.
var stagesSection = section{
	head: func(s State, head *snapshotHead) { head.Stages = len(s.stages) },
	write: func(s State, enc *json.Encoder) error {
		for _, g := range s.stages {
			if err := enc.Encode(snapshotStage{ID: g.id, stageName: g.stageName, Pieces: len(g.pieces), Running: g.sum.String(), Size: g.size, Used: g.used}); err != nil {
				return err
			}
			for i := range g.pieces {
				if err := enc.Encode(&g.pieces[i]); err != nil {
					return err
				}
			}
		}
		return nil
	},
	read: func(s *State, head snapshotHead, lines *lineReader) error {
		if head.Stages < 0 || head.Stages > maxStages {
			return fmt.Errorf("line 1: %d stages, the limit is %d", head.Stages, maxStages)
		}
		for range head.Stages {
			g, err := readStage(lines, head.Index)
			if err != nil {
				return err
			}
			s.stages = append(s.stages, g)
		}
		return nil
	},
}

type snapshotStage struct {
	ID string `json:"id"`
	stageName
	Pieces  int    `json:"pieces"`
	Running string `json:"running"` // SHA-256 over the pieces
	Size    int    `json:"size"`
	Used    uint64 `json:"used"`
}

func readStage(lines *lineReader, index uint64) (stage, error) {
	var written snapshotStage
	if err := lines.next(&written); err != nil {
		return stage{}, err
	}
	g := stage{id: written.ID, stageName: written.stageName, size: written.Size, used: written.Used}
	if err := g.check(); err != nil {
		return stage{}, fmt.Errorf("line %d: %w", lines.number, err)
	}
	if written.Pieces > g.Parts || g.size < 0 || g.size > maxParts*MaxCommandSize || g.used > index {
		return stage{}, fmt.Errorf("line %d: %d of %d parts, %d bytes, used at index %d", lines.number, written.Pieces, g.Parts, g.size, g.used)
	}
	var err error
	if g.sum, err = lines.digest(written.Running); err != nil {
		return stage{}, err
	}
	for range written.Pieces {
		var p piece
		if err := lines.next(&p); err != nil {
			return stage{}, err
		}
		g.pieces = append(g.pieces, p)
	}
	return g, nil
}
