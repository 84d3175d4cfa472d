package conns

import (
	"bytes"
	"compress/gzip"
	"io"
	"io/fs"
	"os"
	"strconv"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
)

// TableBits is the option conn_tab_bits that an installation gives to ip_vs. The hash table then has 2^TableBits buckets, or
// from Linux 7.1 on at most that many. More would shorten its chains, but each comparison of an idle director reads them all.
const TableBits = 17

// WantsLargerTable reports whether a kernel should load ip_vs with [TableBits]. root has the files of the host that runs it, and
// mayUseBPF says whether the agent's configuration and capabilities allow the BPF reader.
func WantsLargerTable(root fs.FS, release host.Release, mayUseBPF bool) bool {
	if defaultBits(root, release) >= TableBits {
		return false
	}

	// Without the BPF reader, more buckets would leave the standbys of an older kernel with fewer connections.
	hasReader := mayUseBPF && strconv.IntSize == 64 && kernelsObstacle(root) == nil && describesModules(root, release)
	return listsQuickly(release) || hasReader
}

// listsQuickly reports whether a kernel remembers its place in the hash table between two reads of listFile.
func listsQuickly(release host.Release) bool { return release.AtLeast(6, 14) }

// describesModules reports whether a kernel that describes its own types will describe those of ip_vs, which may not be loaded yet.
func describesModules(root fs.FS, release host.Release) bool {
	if described, _ := fs.ReadDir(root, "sys/kernel/btf"); len(described) > 1 {
		return true
	}

	loaded, _ := fs.ReadFile(root, "proc/modules")
	return len(loaded) == 0 && release.AtLeast(5, 11)
}

// defaultBits returns the conn_tab_bits with which a kernel was built, or 0 if the host lacks its configuration.
func defaultBits(root fs.FS, release host.Release) int {
	for _, name := range []string{"boot/config-" + string(release), "lib/modules/" + string(release) + "/config", "proc/config.gz"} {
		text, _ := fs.ReadFile(root, name)
		if packed, err := gzip.NewReader(bytes.NewReader(text)); err == nil {
			text, _ = io.ReadAll(packed)
		}

		if _, rest, found := bytes.Cut(text, []byte("\nCONFIG_IP_VS_TAB_BITS=")); found {
			value, _, _ := bytes.Cut(rest, []byte("\n"))
			bits, _ := strconv.Atoi(string(value))
			return bits
		}
	}
	return 0
}

// loadedBuckets returns the size of the running kernel's hash table, or 1 if that is unknown.
func loadedBuckets() int {
	text, _ := os.ReadFile("/sys/module/ip_vs/parameters/conn_tab_bits")
	bits, _ := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 5)
	return 1 << bits
}
