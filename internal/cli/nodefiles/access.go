package nodefiles

import (
	"errors"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"
)

// agentUser is the agent's user in the systemd unit, which reads the secret.
const agentUser = "ipvs-ha"

// readersGroup has the users of the agent and the checker, which read the configuration. The agent's own group will
// not do, because its members administer the cluster. Tests replace it.
var readersGroup = "ipvs-ha-config"

// access is the owner, group and mode of a file. An id of -1 stands for this process's.
type access struct {
	uid, gid int
	mode     fs.FileMode
}

// accessOf returns the access of an existing file.
func accessOf(path string) (_ access, exists bool) {
	var info unix.Stat_t
	err := unix.Stat(path, &info)
	return access{int(info.Uid), int(info.Gid), fs.FileMode(info.Mode).Perm()}, err == nil
}

// access returns the access that f must have: that of the existing file, unless it is unsafe or of no use to the agent.
func (f File) access() access {
	has, exists := accessOf(f.Path)
	agentID, agentGroup, hasAgent := agent()
	readers, hasReaders := readers()

	switch f.kind {
	case programKind:
		if exists && has.mode&0o005 == 0o005 {
			return has
		}
		return access{-1, -1, 0o755}

	case secretKind:
		agentReads := !hasAgent || has.uid == agentID || has.gid == agentGroup && has.mode&0o040 != 0
		if exists && has.mode&0o007 == 0 && agentReads {
			return has
		}
		return access{agentID, -1, 0o600}

	case configKind:
		isTooOpen := exists && f.private && has.mode&0o004 != 0
		isOnlyForRoot := exists && f.forService && has.uid == 0 && has.mode&0o044 == 0
		if exists && !isTooOpen && !isOnlyForRoot {
			return has
		}
		if !exists {
			has.uid = -1
		}

		// In a container, the host's checker cannot be let in, so only a file with private text is closed there.
		switch {
		case hasReaders:
			return access{has.uid, readers, 0o640}
		case f.private && hasAgent:
			return access{has.uid, agentGroup, 0o640}
		case f.private || exists:
			return access{has.uid, -1, 0o600}
		}
	}

	if exists {
		return has
	}
	return access{-1, -1, 0o644}
}

// usable reports whether the existing file can stay as it is, if its text is right.
func (f File) usable() bool {
	if target, _ := filepath.EvalSymlinks(f.Path); f.kind == programKind && target != f.Path && hidden().MatchString(target) {
		return false
	}

	has, exists := accessOf(f.Path)
	want := f.access()
	return exists && has.mode == want.mode && (want.uid == -1 || want.uid == has.uid) && (want.gid == -1 || want.gid == has.gid)
}

// give sets the access of a file that will replace the one at path. If that is its present access, the file gets its
// access control list too, without which the mode would mean something else.
func (a access) give(file *os.File, path string) error {
	if err := errors.Join(file.Chown(a.uid, a.gid), file.Chmod(a.mode)); err != nil {
		return err
	}
	if has, _ := accessOf(path); has != a {
		return nil
	}

	const attribute, maxSize = "system.posix_acl_access", 64 << 10
	list := make([]byte, maxSize)
	size, err := unix.Getxattr(path, attribute, list)
	if hasNone := err != nil; hasNone {
		return nil
	}
	return unix.Fsetxattr(int(file.Fd()), attribute, list[:size], 0)
}

// agent returns the ids of the agent's user, if the host has it and this process can give it files, or else -1.
func agent() (uid, gid int, ok bool) {
	u, err := user.Lookup(agentUser)
	if err != nil || os.Geteuid() != 0 {
		return -1, -1, false
	}
	uid, uidErr := strconv.Atoi(u.Uid)
	gid, gidErr := strconv.Atoi(u.Gid)
	return uid, gid, uidErr == nil && gidErr == nil
}

// readers returns the id of readersGroup, if the host has it and this process can give it files.
func readers() (gid int, ok bool) {
	g, err := user.LookupGroup(readersGroup)
	if err != nil || os.Geteuid() != 0 {
		return -1, false
	}
	gid, err = strconv.Atoi(g.Gid)
	return gid, err == nil
}
