package nextstart

import (
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// A disk is nearly full with less than a tenth left, unless that is more than these amounts. The alert IpvsHaDiskNearlyFull
// has the same rule.
const (
	lowShare    = 10
	ampleBytes  = 256 << 20
	ampleInodes = 1000
)

// With less than this, the agent may be unable to write a snapshot or its events.
const (
	fullBytes  = 256 << 10
	fullInodes = 4
)

// Space describes the file system of the data directory. A total of 0 means that it does not tell.
type Space struct {
	FreeBytes, Bytes   int64
	FreeInodes, Inodes int64
}

// spaceOf returns the figures of df.
func spaceOf(dir string) Space {
	var stat unix.Statfs_t
	if unix.Statfs(dir, &stat) != nil {
		return Space{}
	}

	block := int64(stat.Bsize)
	return Space{FreeBytes: int64(stat.Bavail) * block, Bytes: int64(stat.Blocks) * block, FreeInodes: int64(stat.Ffree), Inodes: int64(stat.Files)}
}

// faults returns a fault if the disk of dir is full, or nearly so.
func (s Space) faults(dir string) []fault.Fault {
	describe := func(code fault.Code, state string) []fault.Fault {
		return []fault.Fault{{Code: code, Message: fmt.Sprintf("the disk of the data directory %s %s", dir, state)}}
	}

	switch {
	case s.Bytes > 0 && s.FreeBytes < fullBytes:
		return describe(fault.Disk, "is full")
	case s.Inodes > 0 && s.FreeInodes < fullInodes:
		return describe(fault.Disk, "has run out of inodes")
	case s.FreeBytes < min(s.Bytes/lowShare, ampleBytes):
		return describe(fault.DiskLow, fmt.Sprintf("is nearly full: %.1f MiB are free", float64(s.FreeBytes)/(1<<20)))
	case s.FreeInodes < min(s.Inodes/lowShare, ampleInodes):
		return describe(fault.DiskLow, fmt.Sprintf("has only %d free inodes", s.FreeInodes))
	}
	return nil
}
