package configs

import (
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
)

// required explains the values of keys that must have one.
var required = map[string]string{
	"services":                          `"services: []" means none`,
	"services[].service":                "want a service such as tcp://10.9.0.100:80",
	"services[].persistence.timeout":    "want the time that a client stays with its destination, such as 5m",
	"services[].destinations[].address": `want an address such as "10.9.0.21:80"`,
	"vips[].address":                    "want an address such as 10.9.0.100",
	"groups":                            "write {} if there are no groups",
	"groups.NAME":                       "want a group such as {vips: [192.0.2.6], everywhere: true}",
	"groups.NAME.vips":                  "want a list of addresses such as [192.0.2.6]",
	"groups.NAME.everywhere":            "want true or false",
	"groups.NAME.prefer":                "want a list of directors such as [d1, d2]",
	"groups.NAME.failback":              "want a time such as 30s, or off",
	"checks.TABLE":                      "omit the key if there are no definitions",
	"checks.NAME":                       "want a check such as {http: {path: /healthz}}",
	"checks.NAME.KIND":                  "write {} for the defaults",
	"cluster.name":                      "want the same name on all nodes of a cluster",
	"cluster.address":                   "want the address of this host at which the other nodes reach it",
}

// examples holds example values for keys whose value is a mapping, or a list of mappings.
var examples = map[string]string{
	"cluster":                          "{name: lb, address: 10.9.0.11}",
	"vip":                              "{interface: eth0}",
	"vip.networks":                     "{inside: eth1}",
	"track[]":                          "{interface: eth1}",
	"checks.commands":                  "{disk: [/usr/local/bin/check-disk, -w, 90]}",
	"checks.ca":                        "{internal: /etc/ipvs-ha/ca.pem}",
	"checks.certificates":              "{probe: {certificate: /etc/ipvs-ha/probe.pem, key: /etc/ipvs-ha/probe.key}}",
	"hooks":                            "{active: [/usr/local/bin/announce, up]}",
	"hooks.groups":                     "{web: {active: [/usr/local/bin/announce, up]}}",
	"reconcile":                        "{interval: 10s}",
	"timeouts":                         "{tcp: 15m}",
	"groups":                           "{edge: {vips: [192.0.2.6], everywhere: true}}",
	"groups.NAME":                      "{vips: [192.0.2.6], everywhere: true}",
	"vips[].routes[]":                  "{to: default, via: 10.9.0.1}",
	"vips[].rules[]":                   "{from: 10.9.0.100, table: 100}",
	"vips[]":                           "{address: 10.9.0.100}",
	"checks.TABLE":                     "{web: {http: {path: /healthz}}}",
	"checks.NAME":                      "{http: {path: /healthz}}",
	"services[]":                       `{service: "tcp://10.9.0.100:80"}`,
	"services[].persistence":           "{timeout: 5m}",
	"services[].health":                "{quorum: 2}",
	"services[].destinations[]":        `{address: "10.9.0.21:80"}`,
	"services[].destinations[].tunnel": "{type: gue, port: 6080}",
}

// splitPorts reports whether the key at index i of the mapping n was meant as a part of the port list before it.
func splitPorts(n *yaml.Node, i int) bool {
	if n.Style&yaml.FlowStyle == 0 || i == 0 || n.Content[i].Value == "" || strings.Trim(n.Content[i].Value, "0123456789-") != "" {
		return false
	}
	return strings.Contains(n.Content[i-1].Value, "://") || splitPorts(n, i-2)
}

var index = lazy.MustCompile(`\[\d+\]`)

// These match the path of a check and the path of its kind-specific settings.
var (
	checkInPath = lazy.MustCompile(`^checks\.[^.]+$`)
	kindInPath  = lazy.MustCompile(`^checks\..+\.(tcp|tls|http|grpc|dns|udp|ping|smtp|exec)$`)
)

// groupInPath matches the path of a group, or of one of its keys.
var groupInPath = lazy.MustCompile(`^groups\..*?(\.vips|\.everywhere|\.serve|\.fallback|\.prefer|\.failback)?$`)

// groupOfVIP matches what precedes the path of a group's VIP, which has the keys of any other.
var groupOfVIP = lazy.MustCompile(`^groups\..*\.(vips\[)`)

// anywhere strips list indexes and the names of checks and groups from path, so that it can be looked up in the
// "required" and "examples" maps.
func (f *file) anywhere(path string) string {
	switch {
	case !f.isTable: // "checks" has other keys there
	case groupOfVIP().MatchString(path):
		path = groupOfVIP().ReplaceAllString(path, "$1")
	case groupInPath().MatchString(path):
		return groupInPath().ReplaceAllString(path, "groups.NAME$1")
	case path == "checks":
		return "checks.TABLE"
	case checkInPath().MatchString(path):
		return "checks.NAME"
	case kindInPath().MatchString(path):
		return "checks.NAME.KIND"
	}
	return index().ReplaceAllString(path, "[]")
}

// instead returns a hint for a key without a value.
func (f *file) instead(path string) string {
	if what, ok := required[f.anywhere(path)]; ok {
		return what
	}
	return "omit the key to use the default"
}

// example returns " such as ..." with an example for path, and "" when there is none.
func (f *file) example(path string) string {
	if e, ok := examples[f.anywhere(path)]; ok {
		return " such as " + e
	}
	return ""
}
