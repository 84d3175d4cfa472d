package fsm

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/feature"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A backup file begins with the line "ipvs-ha backup VERSION SUM". SUM is the SHA-256 of the rest,
// which is compressed with gzip: a line with the BackupOrigin, and a snapshot.
const (
	backupMagic   = "ipvs-ha backup "
	backupVersion = 1

	// MaxBackup bounds a backup file, in bytes.
	MaxBackup   = 128 << 20
	maxUnpacked = 4 * MaxBackup
	maxRestored = 1 << 52 // revision; JSON numbers are exact up to twice that
)

// BackupOrigin says where and when a backup was made.
type BackupOrigin struct {
	Cluster   string    `json:"cluster"`
	ClusterID string    `json:"cluster_id"`
	Node      string    `json:"node"`
	Time      time.Time `json:"time"`
	// Authority is that of the secret in use, in hexadecimal; see access.Credential. It is empty without a secret, and
	// up to release 0.8.0 also with api.certificate.
	Authority string `json:"authority,omitempty"`
	// Unconfirmed is a revision that the backup leaves out, because it was awaiting confirmation.
	Unconfirmed uint64 `json:"unconfirmed,omitempty"`
}

// Backup is a decoded backup file. It must not be modified.
type Backup struct {
	BackupOrigin
	State State
	file  []byte
}

// Backup returns a file with all that operators have set. Verdicts, deleted servers and remembered answers mean
// nothing at another time, and are left out. So is a change that may yet be undone.
func (s State) Backup(origin BackupOrigin) ([]byte, error) {
	saved := State{
		table: s.table, revision: s.revision, index: s.revision, level: s.level, history: s.history,
		directors: s.directors, tokens: s.tokens, names: s.names, effective: ipvs.Effective{}.WithDrains(s.effective.Drains()),
	}
	if s.Unconfirmed() != nil {
		saved.history = s.history[:len(s.history)-1]
		last := saved.history[len(saved.history)-1]
		origin.Unconfirmed, saved.table, saved.revision = s.revision, s.table.Replace(last.Table), last.Number
		saved.effective = saved.effective.WithDrains(s.effective.WithTable(saved.table).Drains()) // a list may have had other ports
		saved.names = last.names
	}
	// The cluster that restores the backup has slots of its own.
	saved.slots = saved.newSlots(assign(nil, saved.table.Owned()), nil, 0)
	return pack(origin, saved)
}

// pack returns the backup file with that content.
func pack(origin BackupOrigin, saved State) ([]byte, error) {
	var packed bytes.Buffer
	zip := gzip.NewWriter(&packed)
	if err := errors.Join(json.NewEncoder(zip).Encode(origin), writeSnapshot(zip, saved), zip.Close()); err != nil {
		return nil, fmt.Errorf("encode the backup: %w", err)
	}
	file := append(backupLine(packed.Bytes()), packed.Bytes()...)
	if len(file) > MaxBackup {
		return nil, fmt.Errorf("the backup would be larger than the limit of %d MiB; save the table with ipvs-ha get", MaxBackup>>20)
	}
	return file, nil
}

func backupLine(packed []byte) []byte {
	return fmt.Appendf(nil, "%s%d %x\n", backupMagic, backupVersion, sha256.Sum256(packed))
}

// IsBackup reports whether file begins like a backup of any version.
func IsBackup(file []byte) bool { return bytes.HasPrefix(file, []byte(backupMagic)) }

// CheckBackup checks a backup file's size, version and checksum, which is far cheaper than decoding it. The error
// matches errors.ErrUnsupported if the file needs a later release.
func CheckBackup(file []byte) error {
	switch {
	case len(file) == 0:
		return errors.New("the file is empty")
	case !IsBackup(file):
		return errors.New("not a file that ipvs-ha backup has written")
	case len(file) > MaxBackup:
		return fmt.Errorf("the backup is larger than the limit of %d MiB", MaxBackup>>20)
	}
	line, packed, _ := bytes.Cut(file[len(backupMagic):], []byte("\n"))
	word, _, _ := bytes.Cut(line, []byte(" "))
	if v, err := strconv.Atoi(string(word)); err == nil && v > backupVersion {
		return fmt.Errorf("the backup has format version %d, this release supports version %d: upgrade ipvs-ha: %w", v, backupVersion, errors.ErrUnsupported)
	}
	if !bytes.HasPrefix(file, backupLine(packed)) {
		return errors.New("the checksum does not match: the backup is damaged, truncated or was copied as text")
	}
	return nil
}

// ReadBackup checks and decodes a backup file, which must not be modified afterwards. The error matches
// errors.ErrUnsupported if the file needs a later release.
func ReadBackup(file []byte) (*Backup, error) {
	if err := CheckBackup(file); err != nil {
		return nil, err
	}

	_, packed, _ := bytes.Cut(file, []byte("\n"))
	b := &Backup{file: file}
	if err := b.unpack(packed); errors.Is(err, errors.ErrUnsupported) {
		return nil, fmt.Errorf("the backup is from a later release: %w", err)
	} else if err != nil {
		return nil, fmt.Errorf("the backup is not valid: %w", err)
	}
	return b, nil
}

func (b *Backup) unpack(packed []byte) error {
	zip, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return err
	}
	content := bufio.NewReader(io.LimitReader(zip, maxUnpacked))
	line, err := content.ReadSlice('\n')
	if err != nil {
		return err
	}
	if err := json.Unmarshal(line, &b.BackupOrigin); err != nil {
		return err
	}
	if b.State, err = readSnapshot(content); err != nil {
		return err
	}
	// Unlike a snapshot, the file comes from outside.
	s := b.State
	history := s.revisions()
	if last := history[len(history)-1]; s.revision > maxRestored || last.Number != s.revision || !last.Table.Equal(s.table) {
		return fmt.Errorf("revision %d is too high, or not the last of the history", s.revision)
	}
	for i, r := range history {
		if r.Confirm != 0 || i > 0 && history[i-1].Number >= r.Number {
			return fmt.Errorf("revision %d is out of order, or not confirmed", r.Number)
		}
	}
	if s.level < levelOwners && s.hadOwners() {
		return fmt.Errorf("level %d has no groups other than anycast groups", s.level)
	}
	if s.level < levelNAT && (s.hadNAT() || !s.table.ListMarks().IsZero()) {
		return fmt.Errorf("level %d has no source NAT and no port lists", s.level)
	}
	for f := range feature.All() {
		if s.level < f.Level && s.had(f) {
			return fmt.Errorf("level %d does not allow %s", s.level, f.Name)
		}
	}
	if s.level < levelTeams && s.hasTeams() {
		return fmt.Errorf("level %d has no drains for a scope, no local names and at most %d drains", s.level, ipvs.MaxDrains)
	}
	for _, t := range s.tokens {
		if err := t.check(); err != nil {
			return fmt.Errorf("token %q: %w", t.Name, err)
		}
	}
	return nil
}

// Empty reports whether the table of b serves nothing: it has no destination, and lists no VIP.
func (b *Backup) Empty() bool {
	doc := b.State.table.Document()
	return DefaultLossLimit(doc) == LossLimit{} && len(b.State.table.WithoutServices().AllVIPs()) == 0
}

// Replaces returns why the file of b must not take the place of an earlier one, or nil.
func (b *Backup) Replaces(earlier *Backup) error {
	held := fmt.Sprintf("it holds revision %d of cluster %s", earlier.State.revision, earlier.Cluster)
	switch {
	case b.Cluster != earlier.Cluster:
		return fmt.Errorf("%s, and this is cluster %s", held, b.Cluster)
	case b.Empty() && !earlier.Empty(), b.State.table.Len() == 0 && earlier.State.table.Len() > 0:
		return fmt.Errorf("%s, and the table has been emptied since, or the cluster was rebuilt", held)
	case b.continues(earlier):
		return nil
	case b.ClusterID == earlier.ClusterID:
		return fmt.Errorf("%s, which is newer than the cluster's revision %d", held, b.State.revision)
	}
	return fmt.Errorf("%s, which this cluster's history lacks: the cluster was rebuilt, or is another one of the same name", held)
}

// continues reports whether b is a later state of the cluster of earlier, or of a cluster that was
// restored or recovered from it.
func (b *Backup) continues(earlier *Backup) bool {
	if b.ClusterID == earlier.ClusterID {
		return b.State.revision >= earlier.State.revision
	}
	history := earlier.State.revisions()
	last := history[len(history)-1]
	return last.Number > 0 && slices.ContainsFunc(b.State.history, func(r *Revision) bool {
		return r.Number == last.Number && r.Time.Equal(last.Time) && r.Table.Equal(last.Table)
	})
}

// Unrelated reports whether s, the state of a cluster with another id, is known never to have had the tokens of b. In
// doubt it returns false: the cluster may have been recovered or restored from that of b.
func (b *Backup) Unrelated(s State) bool {
	if s.level < levelTokens {
		return true
	}
	saved, history := b.State.revisions(), s.revisions()
	if b.State.revision == 0 || history[0].Number > b.State.revision { // nothing to compare
		return false
	}
	return !slices.ContainsFunc(history, func(r *Revision) bool {
		return r.Restore || r.Number > 0 && slices.ContainsFunc(saved, func(o *Revision) bool {
			return r.Number == o.Number && (r.Time.Equal(o.Time) || r.Time.IsZero() || o.Time.IsZero()) && r.Table.Equal(o.Table)
		})
	})
}

// Directors returns the settings that differ from the defaults, sorted by name. They must not be modified.
func (s State) Directors() []Director { return s.directors }

// hadOwners reports whether the table, or one in the history, has a group with one owner.
func (s State) hadOwners() bool {
	return slices.ContainsFunc(s.revisions(), func(r *Revision) bool { return hasOwners(r.Table.Groups()) })
}

// revisions returns the history or, if none is kept, the current table alone.
func (s State) revisions() []*Revision {
	if len(s.history) == 0 {
		return []*Revision{{Number: s.revision, Table: s.table, names: s.names}}
	}
	return s.history
}
