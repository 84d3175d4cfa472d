// Package peer provides authenticated connections between the nodes of a cluster. A
// [Port] accepts and opens them, a [Client] sends requests over them, and [Streams]
// gives them to hashicorp/raft.
//
// The package does not know what a request means or which nodes are members. Its user
// decides which callers to refuse.
//
// # Protocol
//
// All connections use one TCP port. If the nodes share a secret, both ends first
// authenticate each other with mutual TLS. Then the caller sends a [Preface], which names
// the cluster, both nodes and the stream type. The called node answers with its id
// or with the reason for a refusal. Nothing else is decoded before that.
//
// A stream of type [StreamRaft] belongs to hashicorp/raft from then on. A stream of type
// [StreamRequest] carries requests and their answers, one at a time. A stream of type
// [StreamBytes] does the same for answers of any length. One of type [StreamSync] belongs to the agents.
//
// [Datagrams] exchanges short messages over UDP, on the same port number. datagramformat.go describes
// their format, and the comment on session explains how they are protected against replays. In a pair,
// they share packets with beacons; see bundle.go.
package peer
