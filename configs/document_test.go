package configs

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// TestTableDocument finds every key that ParseTable reads in the first column of
// the second part of docs/configuration.md, in full or as ".name".
func TestTableDocument(t *testing.T) {
	text, err := os.ReadFile("../docs/configuration.md")
	if err != nil {
		t.Fatal(err)
	}
	_, part, ok := strings.Cut(string(text), "\n## The table\n")
	if !ok {
		t.Fatal("docs/configuration.md has no part about the table")
	}
	documented := map[string]bool{}
	for _, row := range regexp.MustCompile(`(?m)^\|([^|]+)\|`).FindAllStringSubmatch(part, -1) {
		for _, name := range regexp.MustCompile("`([^`]+)`").FindAllStringSubmatch(row[1], -1) {
			documented[name[1]] = true
		}
	}
	for prefix, keys := range map[string][]key{
		"sync.":            syncKeys(&ipvs.Sync{}, new(bool)),
		"vips[].":          vipKeys(&ipvs.VIP{}),
		"vips[].routes[].": routeKeys(&ipvs.Route{}),
		"vips[].rules[].":  ruleKeys(&ipvs.Rule{}),
		"groups.NAME.":     groupKeys(&ipvs.Group{}, nil, new(string), new(string)),
		"timeouts.":        timeoutKeys(&ipvs.Timeouts{}),
		"checks.NAME.":     checkKeys(&ipvs.Check{}),
		".tcp.":            tcpKeys(&ipvs.TCPCheck{}),
		".tls.":            tlsKeys(&ipvs.TLSCheck{}),
		".http.":           httpKeys(&ipvs.HTTPCheck{}),
		".grpc.":           grpcKeys(&ipvs.GRPCCheck{}),
		".dns.":            dnsKeys(&ipvs.DNSCheck{}),
		".udp.":            udpKeys(&ipvs.UDPCheck{}),
		".smtp.":           smtpKeys(&ipvs.SMTPCheck{}),
		".exec.":           execKeys(&ipvs.ExecCheck{}),
		"services[].":      serviceKeys(&ipvs.Service{}),
		".destinations[].": destinationKeys(&ipvs.Destination{}, nil),
	} {
		for _, k := range keys {
			if k.name != "destinations" && !documented[prefix+k.name] && !documented["."+k.name] {
				t.Errorf("docs/configuration.md lacks the key %s%s", prefix, k.name)
			}
		}
	}
}

// TestLimitsAreDocumented compares the table of limits with the code.
func TestLimitsAreDocumented(t *testing.T) {
	doc, err := os.ReadFile("../docs/configuration.md")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(doc), "<!-- limits: start -->\n| what | limit |\n|---|---|\n")
	have, _, _ := strings.Cut(rest, "<!-- limits: end -->")
	var want strings.Builder
	for _, l := range []struct {
		what  string
		limit int
		unit  string
	}{
		{"virtual services", ipvs.MaxServices, ""},
		{"real servers of all services", ipvs.MaxDestinations, ""},
		{"real servers of one service", ipvs.MaxServiceDestinations, ""},
		{"port lists", ipvs.MaxPortLists, ""},
		{"ports and ranges of one list", ipvs.MaxPortRanges, ""},
		{"VIPs in `vips`", ipvs.MaxVIPs, ""},
		{"anycast groups", ipvs.MaxGroups, ""},
		{"groups with one owner", ipvs.MaxOwnedGroups, ""},
		{"directors in `prefer`", ipvs.MaxPrefer, ""},
		{"addresses of all groups", ipvs.MaxGroupVIPs, ""},
		{"definitions of health checks", ipvs.MaxChecks, ""},
		{"all of these definitions, as JSON", ipvs.MaxCheckBytes >> 10, " KiB"},
		{"health checks of one real server", ipvs.MaxServiceChecks, ""},
		{"a name", ipvs.MaxName, " bytes"},
		{"a comment", ipvs.MaxComment, " bytes"},
		{"a network's name", ipvs.MaxNetwork, " characters"},
		{"a table, as a file or as a request", ipvs.MaxDocument >> 20, " MiB"},
		{"keys and values in a table file", maxTableValues, ""},
		{"keys and values in a configuration, or in a table's settings", maxSettingValues, ""},
		{"entries of one list or mapping in a file", maxElements, ""},
		{"a configuration file", maxFile >> 20, " MiB"},
		{"a batch of changes, as one log entry", fsm.MaxCommandSize >> 10, " KiB"},
		{"any other request", api.MaxRequest >> 20, " MiB"},
	} {
		number := strconv.Itoa(l.limit)
		for i := len(number) - 3; i > 0; i -= 3 {
			number = number[:i] + "," + number[i:]
		}
		fmt.Fprintf(&want, "| %s | %s%s |\n", l.what, number, l.unit)
	}
	if diff := cmp.Diff(want.String(), have); diff != "" {
		t.Errorf("docs/configuration.md (-want +got):\n%s", diff)
	}
}
