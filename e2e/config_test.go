package e2e_test

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

// set sets a key of the configuration on each node. Witnesses get no keys of "vip" and "sync".
func (l *lab) set(key, value string) {
	for _, n := range l.nodes {
		if !n.isWitness() || !strings.HasPrefix(key, "vip") && !strings.HasPrefix(key, "sync") {
			n.keys[key] = value
		}
	}
}

func (n *node) isWitness() bool { return n.witness || strings.HasPrefix(n.name, "w") }

// configure writes the agent's configuration.
func (n *node) configure() {
	n.lab.t.Helper()
	config := fmt.Sprintf("node: %s\ndata_dir: %s\napi: {socket: %s}\n", n.name, n.dir, n.socket)
	if n.imported != "" {
		config += openly(n.imported)
	} else {
		config = n.merged(config)
	}
	must(n.lab.t, os.WriteFile(n.dir+".yaml", []byte(config), 0o644))
}

// openly spares a lab the secret that import --config asks for.
func openly(imported string) string {
	return strings.Replace(imported, "secret_file: /etc/ipvs-ha/secret", "secret_file: none", 1)
}

// omitsSecretKey reports whether the node goes without secret_file: none, which the earlier releases refuse.
func (n *node) omitsSecretKey() bool {
	program := cmp.Or(n.copyOf, n.binary())
	return n.keyless || program == os.Getenv(newest) || program == os.Getenv(tooOld)
}

// merged adds the node's role, the keys of the lab's options, and the test's own text to a configuration.
// A later one replaces only the values that it names.
func (n *node) merged(config string) string {
	n.lab.t.Helper()
	parts := []string{config, "role: director", fmt.Sprintf("cluster: {name: lb, address: %s, join: [%s], expect: %d}",
		n.address, cmp.Or(n.join, "10.9.0.11, 10.9.0.12, 10.9.0.13"), n.expect)}
	if !n.omitsSecretKey() {
		parts = append(parts, "cluster: {secret_file: none}")
	}
	if n.isWitness() {
		parts = append(parts, "role: witness")
	} else if !n.lab.vipOnly && !n.noSync {
		parts = append(parts, "sync: {interface: eth0}")
	}
	for _, key := range slices.Sorted(maps.Keys(n.keys)) {
		parts = append(parts, strings.ReplaceAll(key, ".", ": {")+": "+n.keys[key]+strings.Repeat("}", strings.Count(key, ".")))
	}
	all, broken := map[string]any{}, ""
	for _, part := range append(parts, "cluster: {"+strings.TrimPrefix(n.cluster, ",")+"}", n.config) {
		var keys map[string]any
		if yaml.Unmarshal([]byte(part), &keys) != nil {
			broken += part // it is for the agent to refuse
		} else {
			overlay(all, keys)
		}
	}
	text, err := yaml.Marshal(all)
	must(n.lab.t, err)
	return string(text) + broken
}

func overlay(all, more map[string]any) {
	for key, value := range more {
		inner, both := value.(map[string]any)
		if had, ok := all[key].(map[string]any); ok && both {
			overlay(had, inner)
		} else {
			all[key] = value
		}
	}
}
