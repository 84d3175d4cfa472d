package fsm

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"slices"
)

// maxAnswers is the number of commands whose retries are recognized.
const maxAnswers = 10_000

// digest is a SHA-256.
type digest [sha256.Size]byte

func (d digest) String() string { return hex.EncodeToString(d[:]) }

// digestOf returns the digest that recognizes a repeated command. request holds the bytes
// that the proposer wrote, since another release could encode the decoded request
// differently. Command.By and Limit are left out: a retry may go through another node,
// which fills them in differently.
func digestOf(ifRevision *uint64, kind byte, request []byte) digest {
	h := sha256.New()
	var head [10]byte
	if ifRevision != nil {
		head[0] = 1
		binary.BigEndian.PutUint64(head[1:], *ifRevision)
	}
	head[9] = kind
	h.Write(head[:])
	h.Write(request)
	return digest(h.Sum(nil))
}

// answer is the result of a command, kept to answer a retry.
type answer struct {
	id     string
	sum    digest
	result Result
}

// remember returns the newest maxAnswers of answers and a. It writes only past the end of
// answers, so slices that were taken earlier do not change; this holds because each state
// has only one successor.
func remember(answers []answer, a answer) []answer {
	if len(answers) == maxAnswers {
		answers = answers[1:]
	}
	return append(answers, a)
}

// answered returns the result of the command with that id, if it is still remembered.
func (s State) answered(id string) (Result, bool) {
	i := slices.IndexFunc(s.answers, func(a answer) bool { return a.id == id })
	if i < 0 {
		return Result{}, false
	}
	return s.answers[i].result, true
}

// Answered reports whether a command with that id has been applied or rejected, and is
// still remembered.
func (s State) Answered(id string) bool {
	_, ok := s.answered(id)
	return ok
}
