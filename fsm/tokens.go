package fsm

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/model/access"
)

// MaxTokens is the largest number of tokens, including expired ones.
const MaxTokens = 1000

// Token is an API token as the replicated state stores it. See also BoundToken.
type Token struct {
	access.Token
	SHA256 string `json:"sha256"` // of its secret, hexadecimal
}

// ChangeTokens is a Request that creates or revokes a token.
type ChangeTokens struct {
	Create *Token `json:"create,omitempty"`
	Revoke string `json:"revoke,omitempty"` // a name
}

func (r ChangeTokens) check(Command) error {
	if (r.Create == nil) == (r.Revoke == "") {
		return errors.New("either a token to create or the name of a token to revoke is needed")
	}
	if r.Create == nil {
		return nil
	}
	return r.Create.check()
}

func (t Token) check() error {
	var err error
	if sum, invalid := hex.DecodeString(t.SHA256); invalid != nil || len(sum) != sha256.Size {
		err = fmt.Errorf("%q is not a SHA-256", t.SHA256)
	}
	return errors.Join(t.Validate(), err)
}

func (r ChangeTokens) level() int {
	if r.Create != nil && namesList(r.Create.Only) {
		return levelNAT
	}
	return levelTokens
}

func (r ChangeTokens) apply(s State, _ Command, _ *Result) (State, error) {
	name := r.Revoke
	if r.Create != nil {
		name = r.Create.Name
	}
	at, found := slices.BinarySearchFunc(s.tokens, name, byTokenName)
	switch {
	case r.Create == nil && !found:
		return s, reject(NotFound, fmt.Errorf("no token %s", name))
	case r.Create == nil:
		s.tokens = slices.Delete(slices.Clone(s.tokens), at, at+1)
	case found:
		return s, reject(Exists, fmt.Errorf("the token %s exists; to replace it, first run: ipvs-ha token revoke %s", name, name))
	case len(s.tokens) == MaxTokens:
		return s, fmt.Errorf("%d tokens exist, which is the limit: revoke those that nobody uses", MaxTokens)
	default:
		s.tokens = slices.Insert(slices.Clone(s.tokens), at, *r.Create)
	}
	return s, nil
}

func byTokenName(t Token, name string) int { return cmp.Compare(t.Name, name) }

// tokensSection writes a line for each token.
var tokensSection = section{
	head:  func(s State, head *snapshotHead) { head.Tokens = len(s.tokens) },
	write: func(s State, enc *json.Encoder) error { return writeLines(enc, slices.Values(s.tokens)) },
	read: func(s *State, head snapshotHead, lines *lineReader) error {
		if head.Tokens < 0 || head.Tokens > MaxTokens {
			return fmt.Errorf("line 1: %d tokens, the limit is %d", head.Tokens, MaxTokens)
		}
		for range head.Tokens {
			var t Token
			if err := lines.next(&t); err != nil {
				return err
			}
			if n := len(s.tokens); n > 0 && s.tokens[n-1].Name >= t.Name {
				return fmt.Errorf("line %d: token %s: the tokens are not in the order of their names", lines.number, t.Name)
			}
			s.tokens = append(s.tokens, t)
		}
		return nil
	},
}
