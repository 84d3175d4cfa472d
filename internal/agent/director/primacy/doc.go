// Package primacy keeps a database's VIPs from a stale primary: a former primary whose check still passes, or passes
// again, although another director has served as the primary since.
//
// # Who served last
//
// A director that begins to serve as a database's primary adds itself to the database's [Lineage], and is then its
// incumbent. Directors exchange a [Word] with all members twice a second, and every member, also a witness, stores the
// lineages. They are not in raft's log, because half of a pair serves without one.
//
// A director that does not serve is barred unless a majority has just answered it. So a former primary that boots, or
// returns from a partition, learns of its successor before it can be elected, even if that one is away. Half of a pair
// has only its peer to ask. Its incumbent does without the answer if it saw the peer fall silent.
//
// # Promotion or return
//
// A check that begins to pass cannot tell a promotion from a stale database that starts. The director's past decides, which
// is its mark:
//
//	mark      it has                                            its check passes, and no other does
//	replica   never served, or handed over to a passing heir    serves
//	demoted   failed its check as the incumbent                 serves if the incumbent failed first, or after patience
//	deposed   been succeeded while its check passed             is barred
//	rejoined  been deposed, then a replica for rejoinTime       serves after patience
//	settled   been deposed, then a replica for settleTime       serves after patience
//
// "A replica" means that its check fails while another director's passes. If both pass instead, a replica stays free for
// the length of a switchover. Any other director, and a replica after that time, is contested: it serves only when the
// incumbent itself reports that its check has failed for patience. A former primary that stays contested is deposed.
//
// An incumbent stores the mark deposed as soon as it serves, because a power cut leaves no time for that. If its disk
// has lost the mark, the others' lineage shows that.
//
// [Machine] has these rules, and does no I/O. [Keeper] gives it a clock, the network and a file.
package primacy
