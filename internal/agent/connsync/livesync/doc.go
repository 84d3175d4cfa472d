// Package livesync gets each record of the master sync daemon to the other directors at once, in any network.
//
// The Sender nudges the daemon, which would hold records back for seconds. It keeps a link to each other director, on
// the cluster port. On it, it streams the daemon's messages if that director does not hear them by multicast. The
// Receiver gives them to its backup daemon.
//
// Twice a second the nudges get a new token: a probe. A Receiver confirms each token that reaches its backup daemon,
// and says which way it came. The transport, the delay and the faults of a path all follow from these confirmations;
// see path.go. While IPVS is idle and only the streams are used, there is one probe in 5 s, and the links' beats show
// meanwhile that a path still works.
//
// The links also carry the translations of source NAT, whichever way the daemon's messages take; see translations.go.
package livesync
