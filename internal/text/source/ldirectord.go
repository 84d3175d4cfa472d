package source

import "regexp"

// Ldirectord matches an ldirectord.cf, which no import reads.
var Ldirectord = regexp.MustCompile(`(?m)^virtual6? *=`)

// LdirectordAdvice is what the imports say about such a file.
const LdirectordAdvice = "it looks like a configuration of ldirectord; use ipvsadm -Sn | ipvs-ha import ipvsadm -, " +
	"then add the health checks, which that table lacks, and restore the servers that ldirectord has removed or set to weight 0"
