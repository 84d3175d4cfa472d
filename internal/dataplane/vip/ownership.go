package vip

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/durable"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// recordRetry is the time between a failed write of the ownership record and the next one.
const recordRetry = time.Second

// recorder writes the ownership record, the list of addresses that ipvs-ha may have added to this
// host. The Keeper adds an address only after it is in the record on disk. A disk can hang, so a
// dedicated goroutine writes the record, and it records VIPs as soon as they are known, long
// before this host becomes the owner. A disk that is full or read-only keeps no address from being added, because all
// directors may share that fault. The next process then finds it as it does after the loss of the record.
type recorder struct {
	save    func(map[Address]bool) error
	log     *slog.Logger
	wake    notify.Ping
	changed func() // called when recorded or failure changes; must not block
	unsaved bool   // the disk has refused recorded; only update uses it

	mu       sync.Mutex
	wanted   map[Address]bool // addresses to have in the record, and no others
	recorded map[Address]bool // addresses on disk, unless unsaved; replaced, never modified
	failure  string           // error of the last write
}

func newRecorder(recorded map[Address]bool, save func(map[Address]bool) error, log *slog.Logger) *recorder {
	return &recorder{
		save: save, log: log, wake: notify.NewPing(), changed: func() {},
		wanted: recorded, recorded: recorded,
	}
}

// set replaces the list of addresses to record.
func (c *recorder) set(wanted map[Address]bool) {
	c.mu.Lock()
	same := maps.Equal(c.wanted, wanted)
	c.wanted = wanted
	c.mu.Unlock()
	if !same {
		c.wake.Send()
	}
}

// current returns the recorded addresses and the error of the last write.
func (c *recorder) current() (recorded map[Address]bool, failure string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.recorded, c.failure
}

// run writes the record after each change until ctx is done.
func (c *recorder) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.wake:
		}
		if c.update() == nil {
			continue
		}
		if !notify.Sleep(ctx, recordRetry) {
			return
		}
		c.wake.Send()
	}
}

// update writes the record if it differs from the wanted addresses.
func (c *recorder) update() error {
	c.mu.Lock()
	wanted, before := c.wanted, c.recorded
	c.mu.Unlock()
	var err error
	if !maps.Equal(wanted, before) || c.unsaved {
		err = c.save(wanted)
	}

	refused := durable.Refused(err)
	if refused && !c.unsaved {
		c.log.Warn("cannot store the ownership record of VIPs; after a crash, the newest ones stay until they expire", "error", err)
	}
	if err != nil && !refused {
		wanted = before
	} else {
		c.unsaved = refused
	}

	c.mu.Lock()
	c.recorded, c.failure = wanted, ""
	if err != nil && !refused {
		c.failure = err.Error()
	}
	c.mu.Unlock()
	if err != nil && !refused {
		c.log.Error("update the ownership record of VIPs", "error", err)
	}
	c.changed()
	return err
}

const (
	recordName = "vips"
	recordHead = "ipvs-ha vips 1"
)

// readRecord returns the addresses in the ownership record in dir. It renames a damaged record,
// returns a warning and no addresses: an address that may not be ipvs-ha's must not be removed.
func readRecord(dir string) (recorded map[Address]bool, warning, err error) {
	path := filepath.Join(dir, recordName)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return map[Address]bool{}, nil, nil
	} else if err != nil {
		return nil, nil, fmt.Errorf("read the ownership record of VIPs: %w", err)
	}
	head, _, _ := strings.Cut(string(data), "\n")
	if head != recordHead && strings.HasPrefix(head, "ipvs-ha vips ") {
		return nil, nil, fmt.Errorf("the ownership record %s has format %q, but this release supports only %q: upgrade ipvs-ha", path, head, recordHead)
	}
	recorded, damage := parseRecord(data)
	if damage == nil {
		return recorded, nil, nil
	}
	aside := path + ".damaged"
	if err := os.Rename(path, aside); err != nil {
		return nil, nil, fmt.Errorf("rename the damaged ownership record of VIPs: %w", err)
	}
	warning = fmt.Errorf("the ownership record of VIPs was damaged (%w) and is kept as %s; VIPs that this node added earlier expire within %s", damage, aside, addressLifetime)
	return map[Address]bool{}, warning, nil
}

// parseRecord parses the output of encodeRecord.
func parseRecord(data []byte) (map[Address]bool, error) {
	end := bytes.LastIndexByte(bytes.TrimSuffix(data, []byte("\n")), '\n') + 1
	if want := checksumLine(data[:end]); string(data[end:]) != want {
		return nil, errors.New("wrong checksum")
	}
	recorded := map[Address]bool{}
	for i, line := range strings.Split(strings.TrimSuffix(string(data[:end]), "\n"), "\n") {
		if i == 0 {
			if line != recordHead {
				return nil, errors.New("wrong header line")
			}
			continue
		}
		a, err := ParseAddress(line)
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", i+1, err)
		}
		recorded[a] = true
	}
	return recorded, nil
}

// encodeRecord returns a header line, one line for each address, and a checksum of both.
func encodeRecord(recorded map[Address]bool) []byte {
	var b bytes.Buffer
	b.WriteString(recordHead + "\n")
	for _, a := range slices.SortedFunc(maps.Keys(recorded), Address.compare) {
		b.WriteString(a.String() + "\n")
	}
	b.WriteString(checksumLine(b.Bytes()))
	return b.Bytes()
}

func checksumLine(data []byte) string { return fmt.Sprintf("%08x\n", crc32.ChecksumIEEE(data)) }

// writeRecord replaces the ownership record in dir. After it returns nil, the addresses are on
// disk.
func writeRecord(dir string, recorded map[Address]bool) error {
	path := filepath.Join(dir, recordName)
	if err := durable.Replace(path, encodeRecord(recorded)); err != nil {
		return fmt.Errorf("write the ownership record of VIPs: %w", err)
	}
	return nil
}
