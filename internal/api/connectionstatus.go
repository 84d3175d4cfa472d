package api

// ConnectionStatus describes what a director's kernel knows about the clients' connections. After a failover, only
// the connections that the new active director knows survive. Witnesses and directors without ip_vs
// have no ConnectionStatus.
type ConnectionStatus struct {
	Entries  int      `json:"entries"`            // in the kernel's connection table: connections and persistence templates
	Buckets  int      `json:"buckets,omitempty"`  // size of the kernel's hash table; 0: not known yet
	Known    bool     `json:"known"`              // the kernel is proven to know all connections of the active director
	KnownMS  int64    `json:"known_ms,omitempty"` // age of the last proof; 0: there is none, or the director is active
	Compared int      `json:"compared,omitempty"` // entries of the active director in the last complete comparison; 0: none yet
	Problem  string   `json:"problem,omitempty"`  // why Known is false
	Remedy   string   `json:"remedy,omitempty"`   // what an operator can do about Problem
	Repaired Repaired `json:"repaired"`           // since the agent started
	Dropped  uint64   `json:"dropped"`            // sync messages dropped because the backup daemon's socket was full, since the daemon started
	Deaf     bool     `json:"deaf"`               // a standby: no messages from the active director's sync daemon arrive

	// These count entries of Compared. They do not change Known: the kernel has them, but perhaps not as the original is.
	Guessed int `json:"guessed,omitempty"` // a reader of either director does not know their service or forwarding method
	Unlike  int `json:"unlike,omitempty"`  // the kernel cannot give them their original's service, forwarding method or server
	// Outdated counts those of Unlike that are persistence templates, and still name a server which their client has left.
	Outdated int `json:"outdated,omitempty"`

	Reader        string `json:"reader,omitempty"`         // of the connection table: "bpf" or "proc"
	ReaderProblem string `json:"reader_problem,omitempty"` // why the director cannot use "bpf", if it would need that for a large table or for marks

	SNAT *SNATStatus `json:"snat,omitempty"` // nil: no service has source NAT, or the conntrack table has not been read
}

// SNATStatus says how near a director is to the limits of source NAT. It is measured every 2 to 90 s.
type SNATStatus struct {
	Translations int `json:"translations"` // conntrack entries of services with source NAT, closed connections included

	// A source address has PortLimit ports for each protocol and port of each server. These describe the fullest such set.
	Ports     int    `json:"ports"` // in use
	PortLimit int    `json:"port_limit"`
	Protocol  string `json:"protocol,omitempty"` // "tcp" or "udp"; empty, like Source and Server, if no port is in use
	Source    string `json:"source,omitempty"`
	Server    string `json:"server,omitempty"` // with its port

	Entries    int `json:"entries"`     // of the whole conntrack table
	EntryLimit int `json:"entry_limit"` // net.netfilter.nf_conntrack_max; 0: none

	Demand SNATDemand `json:"demand,omitzero"` // zero: this director forwards no such connection
}

// SNATDemand describes the port of a server that needs the most source addresses.
type SNATDemand struct {
	Protocol  string `json:"protocol"`  // "tcp" or "udp"
	Server    string `json:"server"`    // with its port
	Rate      int    `json:"rate"`      // new connections a second
	Open      int    `json:"open"`      // connections
	Addresses int    `json:"addresses"` // that both need together
}

// A SyncPath is the way of a director's sync records to one other director.
type SyncPath struct {
	Node      string `json:"node"`               // the receiver
	Transport string `json:"transport"`          // "multicast" or "cluster"
	DelayMS   int64  `json:"delay_ms,omitempty"` // longest time from a new connection until the receiver confirms it, as last measured; 0: not measured
	Dropped   uint64 `json:"dropped"`            // messages that could not be streamed, since this director began to send; comparisons repair them
	Broken    bool   `json:"broken"`             // records do not reach the receiver's kernel
	Problem   string `json:"problem,omitempty"`  // why the path is broken, or why its delay is not measured
	Remedy    string `json:"remedy,omitempty"`   // what an operator can do about Problem
}

// Repaired counts the entries that an agent has corrected in a standby's connection table, by reason.
type Repaired struct {
	Missing   uint64 `json:"missing"`   // the kernel did not have them
	Elsewhere uint64 `json:"elsewhere"` // they pointed to a different destination
	Expiring  uint64 `json:"expiring"`  // they were about to expire, but not on the active director
	Stale     uint64 `json:"stale"`     // the active director no longer had them
}
