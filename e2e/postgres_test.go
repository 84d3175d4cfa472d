package e2e_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

const writerVIP, readerVIP = "10.9.0.110", "10.9.0.111"

// postgresRecipe installs the scripts of "A writer and a reader VIP for PostgreSQL" in the lab's directory, and returns
// the recipe's configuration and table.
func (l *lab) postgresRecipe() (config, table string) {
	l.t.Helper()
	const manual, bin = "../docs/database.md", "/usr/local/bin/"
	block := func(language, words string) string {
		blocks := slices.DeleteFunc(l.blocks(manual, language), func(b string) bool { return !strings.Contains(b, words) })
		must(l.t, unless(len(blocks) == 1, "%s has %d blocks with %q", manual, len(blocks), words))
		return blocks[0]
	}
	for _, name := range []string{"is-primary", "is-replica"} {
		script := filepath.Join(l.dir, name) // a file that this process has written may be busy when the checker runs it
		must(l.t, os.WriteFile(script+".sh", []byte(block("sh", bin+name)), 0o644))
		l.run("install", script+".sh", script)
	}
	return strings.ReplaceAll(block("yaml", bin+"is-primary"), bin, l.dir+"/"), block("yaml", writerVIP)
}

// An sqlClient sends numbered statements to one address all the time.
type sqlClient struct {
	lab     *lab
	address string

	mu      sync.Mutex
	only    string // the one server that it may reach; "": any
	last    string // that has answered
	done    []int  // the numbers of the statements that have succeeded
	strayed []string
}

func (l *lab) newSQLClient(host, address, format string) *sqlClient {
	c, ctx := &sqlClient{lab: l, address: address}, l.t.Context()
	var running sync.WaitGroup
	running.Go(func() {
		for number := 1; ctx.Err() == nil; number++ {
			c.mu.Lock()
			only := c.only
			c.mu.Unlock()
			server, _, err := askPostgres(host, address, fmt.Sprintf(format, number), time.Second)
			c.mu.Lock()
			if server != "" && only != "" && server != only && only == c.only {
				c.strayed = append(c.strayed, fmt.Sprintf("%s: %s instead of %s (%v)", time.Now().Format(time.StampMilli), server, only, err))
			}
			if err == nil {
				c.last, c.done = server, append(c.done, number)
			}
			c.mu.Unlock()
			time.Sleep(50 * time.Millisecond)
		}
	})
	l.t.Cleanup(running.Wait)
	return c
}

// confine makes it a failure to reach another server than the named one.
func (c *sqlClient) confine(server string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.only = server
}

func (c *sqlClient) succeeded() []int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.done)
}

// awaitServer waits until d answers a new statement, and confines the client to it.
func (c *sqlClient) awaitServer(d *database) {
	c.lab.t.Helper()
	before := len(c.succeeded())
	c.lab.await(fmt.Sprintf("answer of %s at %s", d.name, c.address), func() error {
		c.mu.Lock()
		defer c.mu.Unlock()
		if len(c.strayed) > 0 {
			c.lab.logs()
			c.lab.t.Fatalf("the client of %s has reached the wrong server %d times, first at %s", c.address, len(c.strayed), c.strayed[0])
		}
		return unless(len(c.done) > before+1 && c.last == d.name, "the last was from %q", c.last)
	})
	c.confine(d.name)
}

// TestPostgreSQL follows the manual's recipe with real servers and streaming replication, through a switchover, a
// failover, the return of the former primary, a rename of the writer's group, and a restore.
func TestPostgreSQL(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	began := time.Now()
	c := newLab(t, named("db1", "db2", "w1"), withVIPs, urgent, withoutServices, slowly)
	config, table := c.postgresRecipe()
	servers, w1 := c.newDatabases(c.nodes[:2]...), c.nodes[2]
	db1, db2 := servers[0], servers[1]
	db1.create()
	db2.replicate(db1)
	for _, d := range servers {
		d.config, d.keys["checks.socket"] = config, d.dir+".checker"
		d.configure()
		// A primary check that starves would take the address from the primary.
		c.net().Start(d.ns, exec.Command("nice", "-n", "-10", d.binary(), "checker", "--config", d.dir+".yaml"), os.DevNull)
	}
	c.startAll()
	c.awaitLeader()
	w1.mustApply(table, "apply", "-f", "-")

	client := c.prefix + "client"
	c.host(client, "10.9.0.60")
	writer := c.newSQLClient(client, writerVIP, "insert into writes values (%d)")
	reader := c.newSQLClient(client, readerVIP, "select count(*) from writes where number = %d")
	writer.confine(db1.name)
	healthy := func(step string, primary, replica *database) {
		t.Helper()
		writer.awaitServer(primary)
		reader.awaitServer(replica)
		for _, n := range c.nodes {
			n.awaitAnswer(0, "", "status", "--check")
		}
		// The replica has every write that was acknowledged.
		var numbers []string
		for _, number := range writer.succeeded() {
			numbers = append(numbers, strconv.Itoa(number))
		}
		replica.awaitRow("select count(*) from writes where number in ("+strings.Join(numbers, ",")+")", strconv.Itoa(len(numbers)))
		t.Logf("%s: healthy after %v, with %d writes", step, time.Since(began).Round(time.Second), len(numbers))
	}
	hold := func(length time.Duration, writes, reads *database) {
		t.Helper()
		for from := time.Now(); time.Since(from) < length; {
			writer.awaitServer(writes)
			reader.awaitServer(reads)
		}
	}
	healthy("start", db1, db2)
	hold(5*time.Second, db1, db2) // a fault that comes and goes with the address would keep it away for a minute

	reader.confine("")
	db2.down(cleanly)
	reader.awaitServer(db1)
	reader.confine("")
	db2.up()
	healthy("restart of the replica", db1, db2)

	reader.confine("")
	db1.down(cleanly)
	writer.confine(db2.name)
	db2.promote()
	writer.awaitServer(db2)
	db1.replicate(db2)
	healthy("switchover", db2, db1)

	// From here on, everything but the primary check favours db2. With synchronous commits, its loss costs no write.
	w1.mustHA("vip", "add", writerVIP, "--group", "writer", "--prefer", "db2,db1", "--failback", "1s")
	db2.sql("alter system set synchronous_standby_names = '*'")
	db2.sql("select pg_reload_conf()")
	db2.awaitRow("select sync_state from pg_stat_replication", "sync")
	healthy("preference", db2, db1)
	db2.kill(syscall.SIGKILL)
	db2.down(abruptly)
	writer.confine(db1.name)
	db1.promote()
	writer.awaitServer(db1)
	reader.awaitServer(db1)

	// The former primary returns, and accepts writes.
	must(t, os.Truncate(db2.data+"/postgresql.auto.conf", 0))
	db2.up()
	stale := db2.sql("select count(*) from writes")
	db2.start()
	w1.awaitAnswer(1, "more than one director is the primary", "status", "--check")
	hold(12*time.Second, db1, db1) // a failback would be due after about 6 s
	w1.awaitAnswer(1, "more than one director is the primary", "status", "--check")
	if now := db2.sql("select count(*) from writes"); now != stale {
		t.Fatalf("the stale primary had %s rows, and has %s", stale, now)
	}
	db2.down(cleanly)
	reader.confine("")
	db2.replicate(db1)
	healthy("failover and return", db1, db2)

	// The replica is still the preferred owner, so it would get an address that the primary check has lost.
	backup := filepath.Join(c.dir, "lb.backup")
	w1.mustHA("backup", backup)
	follow := func(groups string) {
		t.Helper()
		for _, d := range servers {
			d.config = strings.Replace(config, "groups: [writer]", "groups: ["+groups+"]", 1)
			d.configure()
			d.mustHA("reload")
		}
	}
	refused := func(input string, args ...string) {
		t.Helper()
		if out, code := w1.haInput(input, args...); code != 1 || !strings.Contains(out, "a replica could serve") {
			t.Fatalf("%v leaves the primary check without its group: exit %d\n%s", args, code, out)
		}
	}
	rename := func(to, input string, args ...string) {
		t.Helper()
		follow("writer, db")
		w1.mustApply(input, args...)
		w1.awaitAnswer(0, "\n"+to+"  ", "status")
		writer.awaitServer(db1)
		follow(to)
	}
	renamed := strings.Replace(w1.mustHA("get"), "writer:", "db:", 1)
	refused(renamed, "apply", "-f", "-")
	rename("db", renamed, "apply", "-f", "-")
	refused("", "restore", backup, "--yes") // at once after the reloads
	healthy("rename", db1, db2)
	rename("writer", "", "restore", backup, "--yes")
	healthy("restore", db1, db2)
	hold(time.Second, db1, db2)
}
