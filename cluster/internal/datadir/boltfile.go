package datadir

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"os"
)

// checkBolt checks a bbolt file for damage that bbolt itself does not detect. If one of
// the two meta pages is damaged, bbolt uses the other, which may lack the last transaction. If the
// freelist is damaged, bbolt overwrites pages in use. The format is version 2 of
// go.etcd.io/bbolt/internal/common.
func checkBolt(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	const head = 16 // size of a page header: id, flags, count, overflow
	var newest []byte
	var size int64 // page size, from the first meta page
	for page := range int64(2) {
		meta := make([]byte, 64)
		if _, err := file.ReadAt(meta, page*size+head); err != nil {
			return fmt.Errorf("meta page %d: %w", page, err)
		}
		sum := fnv.New64a()
		sum.Write(meta[:56])
		if binary.NativeEndian.Uint64(meta[56:]) != sum.Sum64() {
			return fmt.Errorf("meta page %d: wrong checksum", page)
		}
		size = int64(binary.NativeEndian.Uint32(meta[8:]))
		if newest == nil || binary.NativeEndian.Uint64(meta[48:]) > binary.NativeEndian.Uint64(newest[48:]) {
			newest = meta
		}
	}
	free, end := binary.NativeEndian.Uint64(newest[32:]), binary.NativeEndian.Uint64(newest[40:])
	if info, err := file.Stat(); err != nil {
		return err
	} else if info.Size() < int64(end)*size {
		return fmt.Errorf("truncated from %d to %d bytes", int64(end)*size, info.Size())
	}
	list := io.NewSectionReader(file, int64(free)*size, int64(end-free)*size)
	var page struct {
		ID           uint64
		Flags, Count uint16
		Overflow     uint32
	}
	if err := binary.Read(list, binary.NativeEndian, &page); err != nil {
		return fmt.Errorf("list of free pages: %w", err)
	}
	count := uint64(page.Count)
	if count == 0xffff { // the count is in the first element
		if err := binary.Read(list, binary.NativeEndian, &count); err != nil {
			return fmt.Errorf("list of free pages: %w", err)
		}
	}
	if page.ID != free || page.Flags != 0x10 || count > end {
		return errors.New("list of free pages: wrong header")
	}
	ids := make([]uint64, count)
	if err := binary.Read(list, binary.NativeEndian, ids); err != nil {
		return fmt.Errorf("list of free pages: %w", err)
	}
	last := uint64(1)
	for _, id := range ids {
		if id <= last || id >= end {
			return errors.New("list of free pages: not in order")
		}
		last = id
	}
	return nil
}
