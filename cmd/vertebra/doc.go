// Command vertebra runs a cluster node (serve), a sandbox (dev), and the tools for operating them.
//
// All subcommands follow these conventions:
//
//   - Flags take precedence over VERTEBRA_* variables, then the --config file, then defaults. All invalid settings are
//     reported together, by name.
//   - SIGTERM or SIGINT shuts a node down gracefully with status 0, within five seconds on a healthy disk. A second
//     signal kills it.
//   - The exit status is 0 for success, 1 for failure, 2 for a usage error, and 3 if the command completed with skipped
//     lines (load) or findings (check, bench).
//   - Results go to standard output; logs and progress go to standard error. NHS numbers appear only in results that
//     are about patients, never in logs.
//
// This package only sets up the process, and package app lists the commands. Each group of commands has a package whose
// name ends in cmd. They share cli for settings and exit statuses, adminapi for calls to a running node, and node,
// which assembles one. The tests of the whole program are in lab/system.
package main
