package conns

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
)

var (
	errHidden     = errors.New("/proc/kallsyms hides the kernel's addresses; this needs CAP_SYSLOG, and the sysctl kernel.kptr_restrict at 0 or 1")
	errPrivileges = errors.New("the process needs CAP_BPF and CAP_PERFMON")
	errTypes      = errors.New("the kernel does not describe the types of the ip_vs module; this needs CONFIG_DEBUG_INFO_BTF_MODULES")
	errLockdown   = errors.New("the kernel's lockdown mode confidentiality keeps BPF programs from reading its memory")
)

// obstacle returns what would keep the BPF program from loading, as far as that is known without the cost of trying.
func obstacle() error {
	may := host.OwnCapabilities().Has
	inKernel := kernelsObstacle(os.DirFS("/"))
	switch {
	case inKernel != nil:
		return inKernel
	case !may(unix.CAP_SYS_ADMIN) && !(may(unix.CAP_BPF) && may(unix.CAP_PERFMON)):
		return errPrivileges
	case !may(unix.CAP_SYSLOG):
		return errHidden
	}
	return nil
}

// kernelsObstacle returns the obstacle that no capability removes. root has the host's files.
func kernelsObstacle(root fs.FS) error {
	exists := func(name string) bool { _, err := fs.Stat(root, name); return err == nil }
	restricted, _ := fs.ReadFile(root, "proc/sys/kernel/kptr_restrict")
	lockdown, _ := fs.ReadFile(root, "sys/kernel/security/lockdown")
	switch {
	case !exists("sys/kernel/btf/vmlinux"), exists("sys/module/ip_vs/initstate") && !exists("sys/kernel/btf/ip_vs"):
		return errTypes
	case bytes.HasPrefix(restricted, []byte("2")):
		return errHidden
	case bytes.Contains(lockdown, []byte("[confidentiality]")):
		return errLockdown
	}
	return nil
}

func readSymbol() (uint64, error) {
	f, err := os.Open("/proc/kallsyms")
	if err != nil {
		return 0, err
	}
	defer f.Close()
	return symbolIn(f)
}

// symbolIn returns the address of ip_vs_conn_tab, the variable that points to the hash table. The list has the format of
// /proc/kallsyms: address, type, name, module. The result is 0 without CONFIG_KALLSYMS_ALL, when it has only functions.
func symbolIn(list io.Reader) (uint64, error) {
	lines := bufio.NewScanner(list)
	for lines.Scan() {
		if !bytes.HasSuffix(lines.Bytes(), []byte(" ip_vs_conn_tab\t[ip_vs]")) {
			continue
		}
		address, err := strconv.ParseUint(string(bytes.Fields(lines.Bytes())[0]), 16, 64)
		if err != nil {
			return 0, fmt.Errorf("/proc/kallsyms: %w", err)
		}
		if address == 0 {
			return 0, errHidden
		}
		return address, nil
	}
	return 0, lines.Err()
}
