package conns

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
)

// symbols holds the addresses of variables in the ip_vs module.
type symbols struct {
	table    uint64 // ip_vs_conn_tab, the address of the hash table
	size     uint64 // ip_vs_conn_tab_size, its bucket count
	timeouts uint64 // tcp_timeouts; the first one is 2 s
}

func readSymbols() (symbols, error) {
	f, err := os.Open("/proc/kallsyms")
	if err != nil {
		return symbols{}, err
	}
	defer f.Close()
	return symbolsIn(f)
}

// symbolsIn finds the symbols in a list in the format of /proc/kallsyms: address, type, name, module.
func symbolsIn(list io.Reader) (s symbols, err error) {
	wanted := map[string]*uint64{"ip_vs_conn_tab": &s.table, "ip_vs_conn_tab_size": &s.size, "tcp_timeouts": &s.timeouts}
	lines := bufio.NewScanner(list)
	for lines.Scan() && len(wanted) > 0 {
		if !bytes.HasSuffix(lines.Bytes(), []byte("[ip_vs]")) { // other modules have a tcp_timeouts too
			continue
		}
		columns := bytes.Fields(lines.Bytes())
		if len(columns) != 4 || wanted[string(columns[2])] == nil {
			continue
		}
		address, err := strconv.ParseUint(string(columns[0]), 16, 64)
		if err != nil {
			return s, fmt.Errorf("/proc/kallsyms: %w", err)
		}
		if address == 0 {
			return s, errors.New("/proc/kallsyms hides the kernel's addresses; this needs CAP_SYSLOG, and the sysctl kernel.kptr_restrict at 0 or 1")
		}
		*wanted[string(columns[2])] = address
		delete(wanted, string(columns[2]))
	}
	for name := range wanted {
		err = fmt.Errorf("/proc/kallsyms has no %s for the ip_vs module", name)
	}
	return s, errors.Join(lines.Err(), err)
}
