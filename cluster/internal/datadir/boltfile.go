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
	meta, err := readBoltMeta(file)
	if err != nil {
		return err
	}
	free, end, size := meta.freelist, meta.end, meta.pageSize
	if info, err := file.Stat(); err != nil {
		return err
	} else if info.Size() < meta.bytes() {
		return fmt.Errorf("truncated from %d to %d bytes", meta.bytes(), info.Size())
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

// A boltMeta is a part of the newest meta page.
type boltMeta struct {
	pageSize int64
	freelist uint64 // its page
	end      uint64 // the number of pages that have been in use
}

func (m boltMeta) bytes() int64 { return int64(m.end) * m.pageSize }

// readBoltMeta fails unless both meta pages are intact.
func readBoltMeta(file *os.File) (boltMeta, error) {
	const head = 16 // size of a page header: id, flags, count, overflow
	var newest []byte
	var size int64 // page size, from the first meta page
	for page := range int64(2) {
		meta := make([]byte, 64)
		if _, err := file.ReadAt(meta, page*size+head); err != nil {
			return boltMeta{}, fmt.Errorf("meta page %d: %w", page, err)
		}
		sum := fnv.New64a()
		sum.Write(meta[:56])
		if binary.NativeEndian.Uint64(meta[56:]) != sum.Sum64() {
			return boltMeta{}, fmt.Errorf("meta page %d: wrong checksum", page)
		}
		size = int64(binary.NativeEndian.Uint32(meta[8:]))
		if newest == nil || binary.NativeEndian.Uint64(meta[48:]) > binary.NativeEndian.Uint64(newest[48:]) {
			newest = meta
		}
	}
	return boltMeta{pageSize: size, freelist: binary.NativeEndian.Uint64(newest[32:]), end: binary.NativeEndian.Uint64(newest[40:])}, nil
}
