package fsm

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/access"
)

// A token is bound to the cluster secrets that an agent must have loaded to accept it. A binding needs no level, so that
// an agent can add one by itself, also beside the previous release, and it survives a downgrade. It is therefore stored in
// a form that every release with tokens keeps, and none interprets:
//
//   - A token that is bound from the start has its secrets at the end of By: "anna (secret 3fa9c1d07be2a644)".
//   - No entry changes a token, so others are bound by a record: a token that no credential matches, whose By lists
//     the beginnings of their hashes, followed by the secrets.
//
// Only this file knows the two forms.
const (
	secretsBegin = " (secret "
	secretsEnd   = ")"
	secretsJoin  = "+"

	recordPrefix = "binding."
	recordDigits = 16 // of each hash
)

var recordSHA256 = strings.Repeat("0", 2*sha256.Size)

// SecretID names a cluster secret, without revealing it.
type SecretID string

// UnknownSecret is a secret that no agent has.
const UnknownSecret SecretID = "unknown"

// SecretOf returns the id of the secret with that authority; see access.Credential.
func SecretOf(authority [sha256.Size]byte) SecretID {
	return SecretID(fmt.Sprintf("%x", authority[:8]))
}

// BoundToken is a token and its binding.
type BoundToken struct {
	Token
	Secrets []SecretID // all are needed; none: the token is not bound
}

// Tokens returns the API tokens sorted by name.
func (s State) Tokens() []BoundToken {
	var list []BoundToken
	recorded := map[string][]SecretID{}
	for _, stored := range s.tokens {
		t := stored.bound()
		if !t.isRecord() {
			list = append(list, t)
			continue
		}
		for hash := range strings.FieldsSeq(t.By) {
			recorded[hash] = append(recorded[hash], t.Secrets...)
		}
	}

	for i, t := range list {
		list[i].Secrets = append(t.Secrets, recorded[t.shortHash()]...)
	}
	return list
}

// Stored returns the form of t for ChangeTokens.Create.
func (t BoundToken) Stored() *Token {
	if len(t.Secrets) > 0 {
		var ids []string
		for _, id := range t.Secrets {
			ids = append(ids, string(id))
		}
		t.By += secretsBegin + strings.Join(ids, secretsJoin) + secretsEnd
	}
	return &t.Token
}

// bound reverses BoundToken.Stored.
func (t Token) bound() BoundToken {
	b := BoundToken{Token: t}
	text, ends := strings.CutSuffix(t.By, secretsEnd)
	by, ids, begins := strings.CutLast(text, secretsBegin)
	if !ends || !begins {
		return b
	}

	b.By = by
	for id := range strings.SplitSeq(ids, secretsJoin) {
		b.Secrets = append(b.Secrets, SecretID(id))
	}
	return b
}

func (t Token) isRecord() bool { return t.SHA256 == recordSHA256 }

func (t Token) shortHash() string { return t.SHA256[:min(recordDigits, len(t.SHA256))] }

// Bind returns a request that binds existing tokens to secrets. It counts towards MaxTokens. If two agents bind the same
// tokens, the second request is rejected.
func Bind(tokens []BoundToken, secrets []SecretID, now time.Time) ChangeTokens {
	var hashes []string
	for _, t := range tokens {
		hashes = append(hashes, t.shortHash())
	}

	listed := strings.Join(hashes, " ")
	sum := sha256.Sum256([]byte(listed))
	record := Token{SHA256: recordSHA256, Token: access.Token{Name: fmt.Sprintf("%s%x", recordPrefix, sum[:8]), Role: access.Read, By: listed, Created: now}}
	return ChangeTokens{Create: BoundToken{record, secrets}.Stored()}
}

// IsBinding reports whether name is that of a record of Bind.
func (s State) IsBinding(name string) bool {
	at, found := slices.BinarySearchFunc(s.tokens, name, byTokenName)
	return found && s.tokens[at].isRecord()
}

// Unbind returns a request that deletes a record of Bind whose tokens are all revoked, if there is one.
func (s State) Unbind() (request ChangeTokens, found bool) {
	exists := map[string]bool{}
	for _, t := range s.tokens {
		exists[t.shortHash()] = true
	}

	for _, t := range s.tokens {
		if t.isRecord() && !slices.ContainsFunc(strings.Fields(t.bound().By), func(hash string) bool { return exists[hash] }) {
			return ChangeTokens{Revoke: t.Name}, true
		}
	}
	return ChangeTokens{}, false
}

// Bind returns a backup in which each token without a binding has the one that secrets returns for it, if any. A restore
// then brings the tokens and their bindings in one step.
func (b *Backup) Bind(secrets func(Token) []SecretID) (*Backup, error) {
	bound := *b
	bound.State.tokens = slices.Clone(b.State.tokens)
	changed := false
	for _, t := range b.State.Tokens() {
		if len(t.Secrets) > 0 {
			continue
		}
		if t.Secrets = secrets(t.Token); len(t.Secrets) > 0 {
			at, _ := slices.BinarySearchFunc(bound.State.tokens, t.Name, byTokenName)
			bound.State.tokens[at] = *t.Stored()
			changed = true
		}
	}
	if !changed {
		return b, nil
	}

	var err error
	bound.file, err = pack(bound.BackupOrigin, bound.State)
	return &bound, err
}
