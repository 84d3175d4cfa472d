// Package random is a random test of the whole product. It has only tests, and treats ipvs-ha as a black box.
//
// A seed draws the features of a cluster, and then its episodes. An episode is either a story, which begins on a
// healthy cluster, or a few steps with faults and operator's commands. It ends with the repair of all faults. After each
// step, the oracle compares what the test has done (the model) with what clients get, what the hosts have, and what
// status says (the view).
//
//	features_test.go  what a cluster may use; each feature has its settings and its own rule
//	owners_test.go    the feature of groups with one owner
//	follower_test.go  the feature of a service that runs only on the owner, with its actions beside it
//	copies_test.go    the rules for how long two copies of that service may run
//	units_test.go     each director's systemd, and the features of tracked units
//	ties_test.go      the features of primary and optional checks for groups
//	actions_test.go   faults and commands that may come in any order
//	stories_test.go   procedures of several steps, about pairs, members, VIPs, ties and outages
//	disks_test.go     the stories of full and read-only disks
//	farm_test.go      the feature of real servers that leave and return, with its own actions and model beside it
//	calls_test.go     the farm's TCP sessions and UDP flows, and the rules for what they get
//	backends_test.go  the feature of a service for each group with an owner, and the story in which one loses its server
//	model_test.go     what follows from the actions so far
//	oracle_test.go    the rules for every cluster, and when a broken rule is a finding
//	findings_test.go  which findings are grave, and what a finding prints
//	states_test.go    the rules for what status says that each group's clients get
//	bars_test.go      the rule that no director serves an address from which a primary check bars it
//	takeover_test.go  the rule that a standby takes over if status --check has passed, with its stories beside it
//	program_test.go   the program that clients come for
//	client_test.go    clients that try the VIPs of up to three groups all the time
//	history_test.go   the rules by which a member's timeline and events must agree with those clients
//	timeline_test.go  when those rules apply, and the evidence for a finding
//	lasting_test.go   a cluster that lasts for the whole campaign, to show leaks
//	random_test.go    the tests and their variables
//
// Two owners, two copies, a barred director that serves, a panic and an unexpected exit are findings at once. The other rules
// describe stable states: one is broken only if it fails in every view for a long time, so a busy machine causes no finding.
//
// Two owners, a barred director that serves, a lost write and a crash are grave. In make test-all, only these fail the long test,
// because the other findings depend on a timing that no seed repeats.
//
// Some targets depend on who serves, so a seed repeats the features and the kinds of actions, but not every outcome.
package random
