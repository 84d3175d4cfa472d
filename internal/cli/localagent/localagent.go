// Package localagent finds the agents of this host, and says what to do if there is none.
package localagent

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
)

// MaxDev is the number of agents that a user can run with --dev at the same time.
const MaxDev = 100

// DevDirectory returns the directory of this user's nth agent with --dev, from 1 to MaxDev.
func DevDirectory(n int) string {
	name := "ipvs-ha-dev"
	if uid := os.Getuid(); uid != 0 {
		name += "-" + strconv.Itoa(uid)
	}
	if n > 1 {
		name += "." + strconv.Itoa(n)
	}
	return filepath.Join(os.TempDir(), name)
}

// Private reports whether info, from os.Lstat, is a directory that only this user can write to. In a shared directory
// such as /tmp, any user may have created it.
func Private(info fs.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && info.IsDir() && int(stat.Uid) == os.Getuid() && info.Mode().Perm()&0o022 == 0
}

// devSockets returns the sockets of this user's running agents with --dev.
func devSockets() (sockets []string) {
	for n := 1; n <= MaxDev; n++ {
		dir := DevDirectory(n)
		if info, err := os.Lstat(dir); err != nil || !Private(info) {
			continue
		}
		socket := configs.Dev(dir).API.Socket
		if conn, err := net.DialTimeout("unix", socket, time.Second); err == nil {
			conn.Close()
			sockets = append(sockets, socket)
		}
	}
	return sockets
}

// Host has the default paths of a node.
type Host struct {
	Config string
	Socket string
}

func missing(path string) bool {
	_, err := os.Lstat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// Dev returns the socket of the only running agent with --dev, or "". On a node it always returns "": a change that is
// meant for the node's cluster must fail while its agent is stopped.
func (h Host) Dev() string {
	if missing(h.Config) && missing(h.Socket) {
		if sockets := devSockets(); len(sockets) == 1 {
			return sockets[0]
		}
	}
	return ""
}

// Advice returns the next steps for a user who finds no agent at h.Socket.
func (h Host) Advice() string {
	var lines []string
	cfg, err := configs.Load(h.Config)
	switch {
	case err == nil && cfg.API.Socket != h.Socket:
		lines = append(lines, fmt.Sprintf("%s names another socket; add: --api unix://%s", h.Config, cfg.API.Socket))
	case !missing(h.Config):
		lines = append(lines, "to start it, run: systemctl start ipvs-ha", "if it does not stay up, see: journalctl -u ipvs-ha")
	case runtime.GOOS == "linux":
		lines = append(lines, "to make this host a node, run: ipvs-ha setup")
		fallthrough
	default:
		lines = append(lines, "to manage a cluster from here, run: ipvs-ha login ssh://NODE")
	}
	for _, socket := range devSockets() {
		lines = append(lines, "to use a running --dev agent, add: --api unix://"+socket)
	}
	return strings.Join(lines, "\n")
}
