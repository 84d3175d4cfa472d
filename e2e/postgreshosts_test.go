package e2e_test

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// A database is PostgreSQL on the host of a director.
type database struct {
	*node
	bin, data string
	server    *netlab.Process
}

// newDatabases returns a server without data for each of the nodes.
func (l *lab) newDatabases(nodes ...*node) (list []*database) {
	l.t.Helper()
	// The server refuses to run as root, and another user may be unable to reach the checkout.
	root := filepath.Join(l.dir, "usr")
	l.run("cp", "-r", l.unpacked("postgresql/usr"), root)
	bins, _ := filepath.Glob(root + "/lib/postgresql/*/bin")
	must(l.t, unless(len(bins) == 1, "servers in %s: %v", root, bins))
	for _, n := range nodes {
		list = append(list, &database{node: n, bin: bins[0], data: n.dir + ".data"})
	}
	return list
}

// launch starts a program of PostgreSQL on the host, without privileges, but with priority over other load.
func (d *database) launch(args ...string) *netlab.Process {
	d.lab.t.Helper()
	cmd := exec.Command("nice", append([]string{"-n", "-10", "setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"}, args...)...)
	cmd.Dir, cmd.Env = "/", []string{"PATH=/usr/bin:/bin"}
	return d.lab.net().Start(d.ns, cmd, d.data+".log")
}

// finish waits for the end of a program that must succeed.
func (d *database) finish(p *netlab.Process) {
	d.lab.t.Helper()
	d.lab.await(fmt.Sprint("end of ", p.Args), func() error { return unless(p.Ended(), "%s", fileText(d.lab.t, d.data+".log")) })
	if !p.ProcessState.Success() {
		d.lab.t.Fatalf("%v: %v\n%s", p.Args, p.ProcessState, fileText(d.lab.t, d.data+".log"))
	}
}

// create starts a new primary, with the user of the manual's scripts and a table.
func (d *database) create() {
	d.lab.t.Helper()
	d.finish(d.launch(d.bin+"/initdb", "--no-sync", "--auth=trust", "--username=postgres", "--wal-segsize=1", d.data))
	const access = "host all all all trust\nhost replication all all trust\n"
	must(d.lab.t, os.WriteFile(d.data+"/pg_hba.conf", []byte(access), 0o600))
	d.up()
	d.sql("create user monitor; create table writes (number int primary key)")
}

// replicate replaces the data of a stopped server, and starts it as a streaming replica.
func (d *database) replicate(primary *database) {
	d.lab.t.Helper()
	testenv.Program(d.lab.t, "pg_basebackup")
	must(d.lab.t, os.RemoveAll(d.data))
	d.finish(d.launch("pg_basebackup", "--no-sync", "--checkpoint=fast", "--write-recovery-conf", "-h", primary.address, "-U", "postgres", "-D", d.data))
	d.up()
}

// up starts the server in the role that its data has.
func (d *database) up() {
	d.lab.t.Helper()
	d.server = d.launch(d.bin+"/postgres", "-D", d.data, "--listen_addresses=*", "--unix_socket_directories=", "--cluster_name="+d.name,
		"--fsync=off", "--shared_buffers=8MB", "--dynamic_shared_memory_type=mmap", "--wal_keep_size=32MB")
	d.awaitRow("select 1", "1")
}

// The signals that stop a server.
const cleanly, abruptly = syscall.SIGINT, syscall.SIGQUIT

func (d *database) down(how syscall.Signal) {
	d.lab.t.Helper()
	must(d.lab.t, d.server.Process.Signal(how))
	d.finish(d.server)
}

func (d *database) promote() {
	d.lab.t.Helper()
	d.sql("select pg_promote()")
	d.awaitRow("select pg_is_in_recovery()", "f")
}

func (d *database) sql(statement string) string {
	d.lab.t.Helper()
	_, row, err := askPostgres(d.ns, "127.0.0.1", statement, patience)
	must(d.lab.t, err)
	return row
}

func (d *database) awaitRow(statement, want string) {
	d.lab.t.Helper()
	d.lab.await(fmt.Sprintf("%s from %q on %s", want, statement, d.name), func() error {
		_, row, err := askPostgres(d.ns, "127.0.0.1", statement, patience)
		return unless(err == nil && row == want, "%q, %v\n%s", row, err, fileText(d.lab.t, d.data+".log"))
	})
}

// askPostgres runs a statement on a new connection from a host. It returns the name of the server, even if the statement
// fails, and the only column of the last row. A psql for each statement would load the machine.
func askPostgres(host, address, statement string, limit time.Duration) (server, row string, err error) {
	conn, err := netlab.Dial(host, net.Dialer{Timeout: limit}, address+":5432")
	if err != nil {
		return "", "", err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(limit))
	if _, err = tellPostgres(conn, "", postgresLogin); err != nil {
		return "", "", err
	}
	if server, err = tellPostgres(conn, "Q", "show cluster_name\x00"); err == nil {
		row, err = tellPostgres(conn, "Q", statement+"\x00")
	}
	_, _ = conn.Write([]byte("X\x00\x00\x00\x04"))
	return server, row, err
}

const postgresLogin = "\x00\x03\x00\x00user\x00postgres\x00\x00"

// tellPostgres sends a message, and returns the only column of the answer's last row.
func tellPostgres(conn net.Conn, kind, body string) (row string, err error) {
	in := bufio.NewReader(conn)
	if _, err := conn.Write(append(binary.BigEndian.AppendUint32([]byte(kind), uint32(len(body)+4)), body...)); err != nil {
		return "", err
	}
	for {
		var head struct {
			Kind   byte
			Length uint32
		}
		if err := binary.Read(in, binary.BigEndian, &head); err != nil {
			return "", err
		}
		message := make([]byte, head.Length-4)
		if _, err := io.ReadFull(in, message); err != nil {
			return "", err
		}
		switch head.Kind {
		case 'D': // after the number of columns, and the length of the first
			row = string(message[6:])
		case 'E':
			return "", errors.New(strings.ReplaceAll(string(message), "\x00", " "))
		case 'Z':
			return row, nil
		}
	}
}
