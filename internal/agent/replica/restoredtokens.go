package replica

import (
	"encoding/hex"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
)

// rebuilt reports whether this cluster, with the state now, takes the place of that of b, and has not got its tokens yet.
func (a Archive) rebuilt(b *fsm.Backup, now fsm.State) bool {
	if b.Cluster != a.cluster && len(now.Tokens()) > 0 { // another cluster, with users of its own
		return false
	}

	// A new id alone proves nothing: a recovered cluster has one too.
	return b.ClusterID != a.replica.node.State().ClusterID && b.Unrelated(now)
}

// bind returns b with a binding for the tokens that have none. Otherwise they would be bound to the present secret, even if
// theirs is gone. asked means that the operator wants the tokens, which settles a doubt in their favour.
func (a Archive) bind(b *fsm.Backup, now fsm.State, asked bool) (*fsm.Backup, error) {
	var ofBackup []fsm.SecretID
	switch authority, _ := hex.DecodeString(b.Authority); {
	case len(authority) == len([32]byte{}):
		ofBackup = append(ofBackup, fsm.SecretOf([32]byte(authority)))
	case asked || len(a.secrets.Authorities) == 0:
		ofBackup = a.secrets.inUse()
	default:
		ofBackup = append(ofBackup, fsm.UnknownSecret)
	}

	// The cluster knows better than the backup, which names only the secret that was in use when it was made.
	known := map[string][]fsm.SecretID{}
	for _, t := range now.Tokens() {
		if len(t.Secrets) > 0 && !slices.Contains(t.Secrets, fsm.UnknownSecret) {
			known[t.SHA256] = t.Secrets
		}
	}

	return b.Bind(func(t fsm.Token) []fsm.SecretID {
		if secrets, ok := known[t.SHA256]; ok {
			return secrets
		}
		return ofBackup
	})
}

// tokenWarnings returns the warnings of a restore that brings the tokens of b.
func (a Archive) tokenWarnings(b *fsm.Backup, now fsm.State) (warnings []api.Warning) {
	present := map[string]bool{}
	for _, t := range now.Tokens() {
		present[t.SHA256] = true
	}

	rebuilt := a.rebuilt(b, now)
	var unknown, gone, revoked []string
	for _, t := range b.State.Tokens() {
		switch {
		case slices.Contains(t.Secrets, fsm.UnknownSecret):
			unknown = append(unknown, t.Name)
		case a.secrets.lack(t):
			gone = append(gone, t.Name)
		case !present[t.SHA256] && !rebuilt:
			revoked = append(revoked, t.Name)
		}
	}

	warn := func(code, before string, names []string, after string) {
		if len(names) > 0 {
			warnings = append(warnings, api.Warning{Code: code, Message: before + shorten.SomeOf(names) + after})
		}
	}
	warn("other-secret", "the backup does not name the secret of these tokens, so they do not work: ", unknown,
		"; if they are still to be trusted, restore with --restore-tokens, or else create them again")
	warn("other-secret", "these tokens belong to another cluster secret, so they do not work: ", gone,
		"; use the former cluster.secret_file, or create them again")
	warn("revoked-token", "the restore brings back tokens that may have been revoked: ", revoked,
		"; revoke them again, or restore without --restore-tokens")
	return warnings
}
