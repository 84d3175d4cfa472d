package e2e_test

import (
	"fmt"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// trackedScripts returns a configuration with a vrrp_script for each body. entry follows each name in
// track_script.
func trackedScripts(entry string, bodies ...string) string {
	var scripts, list string
	for i, body := range bodies {
		scripts += fmt.Sprintf("vrrp_script s%d {\nscript %s\n}\n", i, body)
		list += fmt.Sprintf("s%d %s\n", i, entry)
	}
	return scripts + oracleInstance("track_script {\n"+list+"}")
}

// serveLocally serves port 8080 until the host has /run/closed. /health fails while it has /run/off, and
// /moved redirects to it.
func (h *oracleHost) serveLocally() {
	listener := h.lab.occupy(h.ns, "127.0.0.1:8080")
	has := func(name string) bool { _, err := os.Stat(h.path(name)); return err == nil }
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/moved" {
			http.Redirect(w, r, "/health", http.StatusFound)
		} else if has("/run/off") {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	})}
	go func() { _ = server.Serve(listener) }()
	go func() {
		for ctx := h.lab.t.Context(); ctx.Err() == nil && !has("/run/closed"); {
			time.Sleep(50 * time.Millisecond)
		}
		_ = server.Close()
	}()
}

// TestOracleTrack breaks a tracked object on the owner. The agents must find no fault before, and both
// programs must move the VIP after. keepalived's vrrp_track_process is missing: it gets no events in a namespace.
func TestOracleTrack(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	const (
		server = "cp /bin/sleep /run/cache-server; /run/cache-server 900 & echo $! >/run/server.pid"
		kill   = "kill $(cat /run/server.pid)"
		off    = "touch /run/off"
		link   = "ip link add eth1 type veth peer name eth2; ip link set eth1 up; ip link set eth2 up"
		script = `printf '#!/bin/sh\n%s\n' >/run/check; chmod +x /run/check`
	)
	file := func(weight string) string {
		return "track_file f {\nfile /run/number\nweight " + weight + "\n}\n" + oracleInstance("track_file {\nf\n}")
	}
	for _, c := range []struct {
		name, conf, prepare, flip string
	}{
		{"slow script", trackedScripts("", "/run/check\ninterval 4"), fmt.Sprintf(script, "sleep 1.2; ! test -e /run/off"), off},
		// Without libmagic, as in Debian, keepalived regards a script without #! as passing, so that one cannot fail here.
		{"no interpreter line", trackedScripts("", "/run/check", `"test ! -e /run/off"`), "echo true >/run/check; chmod +x /run/check", off},
		{"part of a name", trackedScripts("", `"pgrep cache"`), server, kill},
		{"reversed entry", trackedScripts("weight -20 reverse", `"/usr/bin/test -e /run/off"`), "", off},
		{"dev tcp", trackedScripts("", `"</dev/tcp/127.0.0.1/8080"`), "mount --bind /bin/bash /bin/sh", "touch /run/closed"},
		// keepalived disables the first script, and gives the second its operator as an argument.
		{"shell syntax", trackedScripts("", `"[[ -e /run/never ]] && exit 0 || exit 1"`, `"/bin/echo && false"`, `"test ! -f /run/off"`), "", off},
		{"reversed script", trackedScripts("", "/run/check\nweight 0 reverse\nrise 2"), fmt.Sprintf(script, "test -e /run/off"), off},
		{"number in a file", file("0"), "echo 0 >/run/number", "echo 3 >/run/number"},
		{"weighted file", file("20 reverse"), "", "echo 1 >/run/number"},
		{"reversed file", file("0 reverse"), "echo 1 >/run/number", "echo 0 >/run/number"},
		{"command line", trackedScripts("weight 20", `"pgrep -af 'server 9'"`), server, kill},
		{"whole name", trackedScripts("", "\"killall -0 cache-server\"\nfall 2", `"/bin/sh -c 'pidof cache-server'"`), server, kill},
		{"reversed process", trackedScripts("weight 20 reverse", `"pgrep -x cache-server"`), "", server},
		{"curl", trackedScripts("", `"curl -fsS -m 2 http://localhost:8080/health"`+"\ninterval 2"), "", off},
		{"curl with redirects", trackedScripts("", `"curl -fsL http://127.0.0.1:8080/moved"`+"\ninterval 2"), "", off},
		{"nc", trackedScripts("", `"nc -z -w 1 127.0.0.1 8080"`), "", "touch /run/closed"},
		{"ping", trackedScripts("", `"ping -c2 -W1 10.8.0.1"`+"\ninterval 3"), "ip addr add 10.8.0.1/32 dev lo", "ip addr del 10.8.0.1/32 dev lo"},
		{"weighted interface", oracleInstance("track_interface {\neth1 weight -20\n}"), link, "ip link set eth1 down"},
		{"reversed interface", oracleInstance("track_interface {\neth1 weight 20 reverse\n}"), link + "; ip link set eth1 down", "ip link set eth1 up"},
		// keepalived ignores the script, which fails, because of its weight.
		{
			"sync group", "vrrp_sync_group G {\ngroup {\nVI_1\n}\ntrack_interface {\neth1\n}\n}\n" + trackedScripts("weight -20", `"test -e /run/never"`),
			link, "ip link set eth1 down",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			alongside(t)
			o := newOracle(t, c.conf)
			for _, h := range o.all() {
				h.serveLocally()
				h.sh(c.prepare)
			}
			o.start()
			o.agents.await("hosts whose objects pass", func() error {
				_, err := o.agents.hosts[0].try(`"$IPVS_HA_BIN" status -o json >/run/status && ! grep -i '"tracked' /run/status`)
				return err
			})
			o.moveToFirst()
			o.on(0, c.flip)
			o.awaitOwner(1)
		})
	}
}
