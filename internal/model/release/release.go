// Package release has the version number of this release, and recognizes the releases that did not know theirs.
package release

import (
	"regexp"
	"strings"
)

// Version is the number of this release. The Makefile reads this line, for the packages and the images.
const Version = "0.9.0"

// Previous is the release before this one, and the oldest beside which an agent runs.
const Previous = "0.8.0"

// unnumbered are the releases that call themselves by their commit.
var unnumbered = []struct {
	version, commit string
	level           int  // its fsm.MaxLevel
	silent          bool // it tells other members neither its version nor the digest of its table
}{
	{"0.1.0", "9b261cdc4c0f411a78065cf4f943c8c41a9db590", 0, true},
	{"0.2.0", "0d464c9b88b98e9e27fb75f6753379e3189bb83b", 3, true},
	{"0.3.0", "be7b69151b4502c0589610e4b97d62189c4cbb21", 4, false},
}

// commit matches what git describe and go install call an untagged commit.
var commit = regexp.MustCompile(`^(?:v.*\d{14}-)?([0-9a-f]{7,40})$`)

// Name returns the number of the release that an agent reports by its commit, and any other text unchanged.
func Name(reported string) string {
	if m := commit.FindStringSubmatch(reported); m != nil {
		for _, r := range unnumbered {
			if strings.HasPrefix(r.commit, m[1]) {
				return r.version
			}
		}
	}
	return reported
}

// OfMember is like Name, but recognizes a member that reports nothing by its level. It returns "" for an unknown version.
func OfMember(reported string, level int, answers bool) string {
	if reported == "" && (answers || level > 0) { // a member that was never heard has level 0 too
		for _, r := range unnumbered {
			if r.silent && r.level == level {
				return r.version
			}
		}
	}
	return Name(reported)
}

// LacksDigest reports whether the table of a member with this version cannot be compared with others.
func LacksDigest(version string) bool {
	for _, r := range unnumbered {
		if r.version == version {
			return r.silent
		}
	}
	return version == ""
}
