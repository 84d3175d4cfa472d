package reconcile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/durable"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd"
)

const (
	recordName = "ownership"
	recordHead = "ipvs-ha ownership 1"

	// maxAppend is the largest number of lines to append at once. More lines are written as a new
	// file, because a crash can damage the middle of an append that spans several pages.
	maxAppend = 32
)

// ownershipRecord is the file that lists the services in the kernel that belong to the cluster, and
// the sync daemons that this node started. The file is a log of lines, each with a checksum. It is
// compacted when most lines are outdated. One goroutine at a time may use it.
type ownershipRecord struct {
	path    string
	file    *os.File // open for appending; nil: the next write creates a new file
	lines   int      // number of lines in file
	unsaved bool     // the file lacks changes that could not be written
	owned   map[ipvs.ServiceKey]bool
	starts  syncd.Starts
}

// openRecord reads the record in dir. It renames a damaged record and returns a warning and an
// empty record: a service that may be foreign must not be deleted.
func openRecord(dir string) (r *ownershipRecord, warning, err error) {
	r = &ownershipRecord{path: filepath.Join(dir, recordName), owned: map[ipvs.ServiceKey]bool{}, starts: syncd.Starts{}}
	data, err := os.ReadFile(r.path)
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil, nil
	} else if err != nil {
		return nil, nil, fmt.Errorf("read the ownership record: %w", err)
	}
	head, lines, ok := strings.Cut(string(data), "\n")
	if ok && head != recordHead && strings.HasPrefix(head, "ipvs-ha ownership ") {
		return nil, nil, fmt.Errorf("the ownership record %s has format %q, but this release supports only %q: upgrade ipvs-ha", r.path, head, recordHead)
	}
	if ok && head == recordHead {
		err = r.load(lines)
	} else {
		err = errors.New("wrong header line")
	}
	if err == nil {
		return r, nil, nil
	}
	aside := r.path + ".damaged"
	warning = fmt.Errorf("the ownership record was damaged (%w) and is kept as %s; services that left the table while this node was down are now foreign: delete them manually", err, aside)
	if err := os.Rename(r.path, aside); err != nil {
		return nil, nil, fmt.Errorf("rename the damaged ownership record: %w", err)
	}
	r.owned, r.starts = map[ipvs.ServiceKey]bool{}, syncd.Starts{}
	return r, warning, nil
}

// load parses the lines after the header. Unreadable lines at the end are an append that a crash
// interrupted; they are ignored, because the kernel was not changed yet. An unreadable line before
// a readable one means that the file is damaged.
func (r *ownershipRecord) load(lines string) error {
	bad := 0
	for number := 2; lines != ""; number++ {
		var line string
		var whole bool
		line, lines, whole = strings.Cut(lines, "\n")
		err := errors.New("incomplete line")
		if whole {
			err = r.loadLine(line)
		}
		switch {
		case err != nil && bad == 0:
			bad = number
		case err == nil && bad != 0:
			return fmt.Errorf("line %d is damaged", bad)
		}
	}
	return nil
}

func (r *ownershipRecord) loadLine(line string) error {
	sum, text, _ := strings.Cut(line, " ")
	if sum != checksum(text) {
		return errors.New("wrong checksum")
	}
	verb, object, _ := strings.Cut(text, " ")
	switch verb {
	case "own", "disown":
		key, err := ipvs.ParseServiceKey(object)
		if err != nil {
			return err
		}
		if verb == "own" {
			r.owned[key] = true
		} else {
			delete(r.owned, key)
		}
		return nil
	case "daemons":
		starts := syncd.Starts{}
		if err := json.Unmarshal([]byte(object), &starts); err != nil {
			return err
		}
		r.starts = starts
		return nil
	}
	return fmt.Errorf("unknown keyword %q", verb)
}

func checksum(text string) string {
	return fmt.Sprintf("%08x", crc32.ChecksumIEEE([]byte(text)))
}

// add records keys as owned. After it returns nil, they are on disk, unless that is full or read-only. After an error, owned is
// unchanged.
func (r *ownershipRecord) add(keys []ipvs.ServiceKey) error {
	var added []ipvs.ServiceKey
	var lines []string
	for _, k := range keys {
		if !r.owned[k] {
			r.owned[k] = true
			added = append(added, k)
			lines = append(lines, "own "+k.String())
		}
	}
	if err := r.write(lines, true); err != nil {
		for _, k := range added {
			delete(r.owned, k)
		}
		return err
	}
	return nil
}

// remove records that keys are no longer owned. It does not wait for the disk: if a crash restores
// a key, the next scan finds the service missing and removes the key again.
func (r *ownershipRecord) remove(keys []ipvs.ServiceKey) error {
	var lines []string
	for _, k := range keys {
		if r.owned[k] {
			delete(r.owned, k)
			lines = append(lines, "disown "+k.String())
		}
	}
	return r.write(lines, false)
}

// saveStarts records the sync daemons.
func (r *ownershipRecord) saveStarts(starts syncd.Starts) error {
	r.starts = starts
	line, err := startsLine(starts)
	if err != nil {
		return err
	}
	return r.write([]string{line}, true)
}

func startsLine(starts syncd.Starts) (string, error) {
	b, err := json.Marshal(starts)
	if err != nil {
		return "", fmt.Errorf("encode the sync daemons: %w", err)
	}
	return "daemons " + string(b), nil
}

// write appends lines or, if that is not possible, rewrites the file.
func (r *ownershipRecord) write(lines []string, sync bool) error {
	if len(lines) == 0 {
		return nil
	}
	if r.file == nil || len(lines) > maxAppend || r.lines > 1000+2*len(r.owned) {
		return r.rewrite()
	}
	_, err := r.file.Write(encodeLines(lines))
	if err == nil && sync {
		err = r.file.Sync()
	}
	if err != nil {
		r.close() // the content of the file is unknown
		r.unsaved = true
		return unlessRefused(err)
	}
	r.lines += len(lines)
	return nil
}

// unlessRefused returns the error of a write, or nil if the disk is full or read-only. All directors may share that fault,
// so it must keep no service out of the kernel. flush catches up later.
func unlessRefused(err error) error {
	if durable.Refused(err) {
		return nil
	}
	return fmt.Errorf("write the ownership record: %w", err)
}

// flush writes the changes that could not be written before.
func (r *ownershipRecord) flush() error {
	if !r.unsaved {
		return nil
	}
	return r.rewrite()
}

func encodeLines(lines []string) []byte {
	var b bytes.Buffer
	for _, l := range lines {
		fmt.Fprintf(&b, "%s %s\n", checksum(l), l)
	}
	return b.Bytes()
}

// rewrite replaces the file with one that contains the current state.
func (r *ownershipRecord) rewrite() error {
	r.close()
	r.unsaved = true
	lines := make([]string, 0, len(r.owned)+1)
	for _, k := range slices.SortedFunc(maps.Keys(r.owned), ipvs.ServiceKey.Compare) {
		lines = append(lines, "own "+k.String())
	}
	if len(r.starts) > 0 {
		line, err := startsLine(r.starts)
		if err != nil {
			return err
		}
		lines = append(lines, line)
	}
	err := durable.Replace(r.path, append([]byte(recordHead+"\n"), encodeLines(lines)...))
	if err != nil {
		return unlessRefused(err)
	}
	file, err := os.OpenFile(r.path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return fmt.Errorf("open the ownership record: %w", err)
	}
	r.file, r.lines, r.unsaved = file, len(lines), false
	return nil
}

func (r *ownershipRecord) close() {
	if r.file != nil {
		_ = r.file.Close()
		r.file = nil
	}
}
