package session

import (
	"cmp"
	"fmt"
	"io"
	"net/netip"
	"runtime"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// freshTraffic is the age up to which traffic counters are shown without their age.
const freshTraffic = 5 * time.Second

// ServicesSummary counts the services, and says how old their traffic is if it is not fresh.
func ServicesSummary(r api.ServicesReport, now time.Time) string {
	text := fmt.Sprintf("services: %d, with faults: %d", r.Total, r.Trouble)
	if len(r.Services) == api.DefaultServices && r.Total > len(r.Services) {
		text += fmt.Sprintf(", shown: %d", len(r.Services))
	}
	if age := now.Sub(r.Time); r.Time.IsZero() {
		text += "; the traffic is not known yet"
	} else if age > freshTraffic {
		text += fmt.Sprintf("; traffic as of %s ago", api.Age(int64(age.Seconds())))
	}
	if len(r.Unknown) > 0 {
		text += "; " + UnknownShares(r)
	}
	return text
}

// UnknownShares names the directors whose traffic is missing in r.
func UnknownShares(r api.ServicesReport) string {
	return "the traffic of " + strings.Join(r.Unknown, ", ") + " is unknown and not included"
}

// StateText returns the state of a destination for display. serving is its weight in the kernel.
func StateText(state string, phase api.ServerPhase, serving int32, backup bool) string {
	text := api.ServerStateText(state, serving)
	if phase.Deleted {
		text = "deleted"
	}
	if state == api.ServerDrained && phase.Phase == ipvs.PhaseOut {
		text += ", connections ended"
	}
	if backup {
		return text + " (backup)"
	}
	return text
}

// BytesText formats a number of bytes for display: "999 B", "1.1 MB".
func BytesText(n uint64) string {
	units := []string{"B", "kB", "MB", "GB", "TB"}
	v, i := float64(n), 0
	for v >= 999.5 && i < len(units)-1 { // would be rounded to 1000
		v, i = v/1000, i+1
	}
	if i > 0 && v < 9.95 {
		return fmt.Sprintf("%.1f %s", v, units[i])
	}
	return fmt.Sprintf("%.0f %s", v, units[i])
}

// PrintFaults prints the faults that are not in the headline, each with its remedy.
func PrintFaults(out io.Writer, faults []api.Fault) {
	for _, f := range faults {
		if f.Severity == api.Outage {
			continue
		}
		fmt.Fprintf(out, "\n%s: %s\n", f.Severity, f.Cause())
		if f.Remedy != "" {
			PrintRemedy(out, f.Remedy)
		}
	}
}

// PrintRemedy prints a remedy, or a mere pointer to more information, below its fault.
func PrintRemedy(out io.Writer, remedy string) {
	if !strings.HasPrefix(remedy, "see: ") {
		remedy = "remedy: " + remedy
	}
	fmt.Fprintf(out, "  %s\n", remedy)
}

// JoinFirst lists the first few of total services or addresses.
func JoinFirst[T fmt.Stringer](list []T, total int) string {
	return shorten.List(shorten.Names(list, 8, T.String), total, ", ")
}

// OrDash returns s, or a dash for an empty cell.
func OrDash(s string) string { return cmp.Or(s, "-") }

// YesNo returns the cell for b.
func YesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

// VersionText returns the line that the command version prints.
func VersionText(version string) string {
	return fmt.Sprintf("ipvs-ha %s %s %s/%s", version, runtime.Version(), runtime.GOOS, runtime.GOARCH)
}

// PrefixText leaves out the length of a single address.
func PrefixText(p netip.Prefix) string {
	if p.IsSingleIP() {
		return p.Addr().String()
	}
	return p.String()
}

// Holders names the directors that have v, or may have it. It is empty if there are none.
func Holders(v api.VIPState) string {
	var parts []string
	if len(v.Holders) > 0 {
		parts = append(parts, strings.Join(v.Holders, ", "))
	}
	if len(v.Reserve) > 0 {
		parts = append(parts, "in reserve: "+strings.Join(v.Reserve, ", "))
	}
	if len(v.Unknown) > 0 {
		parts = append(parts, "unknown: "+strings.Join(v.Unknown, ", "))
	}
	return strings.Join(parts, "; ")
}
