// Package cli holds what all commands share: their streams and environment, exit statuses, and the parsing and
// validation of settings. It also provides the version and manual commands.
package cli
