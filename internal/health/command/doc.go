// Package command runs the commands of health checks and hooks in a process of their own, the checker,
// which has fewer privileges than the agent.
//
// A Client in the agent sends a command name and arguments to a Checker, over HTTP on a unix
// socket. The Checker runs only commands that the administrator of its host has defined. The connection
// of a request lives as long as its command: when either side closes it, the Checker kills the command.
//
// The response begins when the command has started. The Client can thus tell a command that takes too
// long from a checker that is too busy.
package command
