// Command initrd prints a directory as an archive that Linux unpacks when it boots.
//
//	initrd DIRECTORY
//
// The bytes depend only on the names and contents of the files, and on which ones are executable. The cpio programs also
// store what the file system and the umask decide, and any different byte gives the guest another schedule.
package main

import (
	"bufio"
	"fmt"
	"io"
	"io/fs"
	"log"
	"os"
)

func main() {
	log.SetFlags(0)
	if len(os.Args) != 2 {
		log.Fatal("usage: initrd DIRECTORY")
	}
	if err := pack(os.Stdout, os.DirFS(os.Args[1])); err != nil {
		log.Fatalf("initrd: pack %s: %v", os.Args[1], err)
	}
}

// The types and permissions of the entries.
const (
	directory = 0o040755
	link      = 0o120777
	program   = 0o100755
	document  = 0o100644
)

// pack writes the tree in the format "newc" of cpio, in the order of its names.
func pack(to io.Writer, tree fs.FS) error {
	w := bufio.NewWriter(to)
	err := fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		mode, data, err := read(tree, name, entry)
		write(w, name, mode, data)
		return err
	})
	if err != nil {
		return err
	}
	write(w, "TRAILER!!!", 0, nil)
	return w.Flush()
}

func read(tree fs.FS, name string, entry fs.DirEntry) (mode int, data []byte, err error) {
	info, err := entry.Info()
	switch {
	case err != nil:
		return 0, nil, err
	case info.IsDir():
		return directory, nil, nil
	case info.Mode().Type() == fs.ModeSymlink:
		target, err := fs.ReadLink(tree, name)
		return link, []byte(target), err
	case !info.Mode().IsRegular() || info.Size() >= 1<<32:
		return 0, nil, fmt.Errorf("%s: only directories, links and files below 4 GiB fit into the archive", name)
	}
	if data, err = fs.ReadFile(tree, name); info.Mode()&0o100 != 0 {
		return program, data, err
	}
	return document, data, err
}

// write adds an entry that belongs to root, and has one link and no time. Flush reports the errors.
func write(w *bufio.Writer, name string, mode int, data []byte) {
	// The fields are inode, mode, user, group, links, time, size, four device numbers, size of the name, and checksum.
	header := fmt.Sprintf("070701%08X%08X%016X%08X%08X%08X%032X%08X%08X%s\x00", 0, mode, 0, 1, 0, len(data), 0, len(name)+1, 0, name)
	for _, part := range [][]byte{[]byte(header), data} {
		_, _ = w.Write(part)
		_, _ = w.Write(make([]byte, -len(part)&3))
	}
}
