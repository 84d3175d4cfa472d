package datadir

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// lockName is the file that locks the directory. It may hold the id of the last run, in 8 bytes, and that run's place.
// Neither needs to survive a boot.
const lockName = "lock"

// exitTime is how long EndedRun waits for the lock. A killed process keeps it while the kernel closes its packet sockets.
const exitTime = 400 * time.Millisecond

// NoteRun writes the id of this run for EndedRun.
func (i *Identity) NoteRun(id uint64) error {
	lock := i.lock.Load()
	here, err := place(lock)
	if err == nil {
		_, err = lock.WriteAt(append(binary.BigEndian.AppendUint64(nil, id), here...), 0)
	}
	return err
}

// LastRun is EndedRun for the holder of the lock.
func (i *Identity) LastRun() uint64 { return lastRun(i.lock.Load()) }

// EndedRun returns the id of the last run in dir, if that has ended and its fence is the caller's. Otherwise it returns 0:
// in a copy of the directory, in another network namespace, and after a boot, such as that of a cloned disk.
func EndedRun(dir string) uint64 {
	lock, err := os.Open(filepath.Join(dir, lockName))
	if err != nil {
		return 0
	}
	defer unlock(lock)
	for end := time.Now().Add(exitTime); unix.Flock(int(lock.Fd()), unix.LOCK_SH|unix.LOCK_NB) != nil; time.Sleep(2 * time.Millisecond) {
		if time.Now().After(end) {
			return 0
		}
	}
	return lastRun(lock)
}

func lastRun(lock *os.File) uint64 {
	var note [8 + sha256.Size]byte
	here, err := place(lock)
	if err == nil {
		_, err = lock.ReadAt(note[:], 0)
	}
	if err != nil || !bytes.Equal(note[8:], here) {
		return 0
	}
	return binary.BigEndian.Uint64(note[:])
}

// place returns a hash of the running kernel, the network namespace and the lock's inode.
func place(lock *os.File) ([]byte, error) {
	var file, network unix.Stat_t
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	err = errors.Join(err, unix.Stat("/proc/thread-self/ns/net", &network), unix.Fstat(int(lock.Fd()), &file))
	sum := sha256.Sum256(fmt.Appendln(boot, network.Ino, file.Dev, file.Ino))
	return sum[:], err
}
