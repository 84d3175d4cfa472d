package source

import "github.com/ipvs-ha/ipvs-ha/internal/text/lazy"

// Ldirectord matches an ldirectord.cf, which no import reads.
var Ldirectord = lazy.MustCompile(`(?m)^virtual6? *=`)

// LdirectordAdvice is what the imports say about such a file.
const LdirectordAdvice = "it looks like a configuration of ldirectord; use ipvsadm -Sn | ipvs-ha import ipvsadm -, " +
	"then add the health checks, which that table lacks, and restore the servers that ldirectord has removed or set to weight 0"
