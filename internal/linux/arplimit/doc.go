// Package arplimit gives all ARP frames that an agent sends on an interface one budget. A switch with dynamic ARP
// inspection shuts a port that sends more than 15 in a second, which would cut off the director that has just taken over.
//
// The budget counts the frames of the last second. It queues nothing: a sender asks before each frame, and learns how
// long to wait. Each Class stops early enough to leave room for the more urgent ones. At the default of 14, announcements
// and probes share 8 frames, and 6 are left for the questions to the gateway. Repeats and probes also leave room for the
// first frame of each VIP, so a takeover does not wait. Only a third takeover in a second can. The owner's last word
// after it has met a rival counts as a takeover.
//
// A pair's question is never refused, because the guarantee of one owner depends on it. The others leave room for the
// next such questions once the first has been sent. If the peer falls silent just after two takeovers of four VIPs, that
// second can therefore have a few frames too many.
//
// The kernel's own frames are not counted, and neither is neighbour discovery.
package arplimit
