package cli

import (
	"fmt"
	"net"
	"regexp"
	"strconv"
	"strings"
)

// SettingError reports an invalid setting by its flag name.
type SettingError struct {
	Name   string
	Reason string
}

// Error implements error.
func (e *SettingError) Error() string { return "--" + e.Name + ": " + e.Reason }

// NotATime returns the error for a flag that is not a valid RFC 3339 time.
func NotATime(name string) error {
	return &SettingError{name, "is not a time such as 2026-11-20T12:00:00Z"}
}

// MaxNodes limits the number of voters per shard, and the nodes of a sandbox and of most benchmarks.
const MaxNodes = 9

// MaxBootstrapNodes limits the number of nodes that form a cluster. More can join afterwards.
const MaxBootstrapNodes = 100

// SettingErrors collects validation errors, so that they are reported together.
type SettingErrors []error

// Check records an error for the named setting unless ok is true.
func (f *SettingErrors) Check(ok bool, name, format string, args ...any) {
	if !ok {
		*f = append(*f, &SettingError{name, fmt.Sprintf(format, args...)})
	}
}

// NamedAddress is an address with the name of the flag that sets it.
type NamedAddress struct{ Name, Value string }

// SplitList splits a setting at its commas and trims the items. The result has at least one item, which may be empty.
func SplitList(setting string) []string {
	items := strings.Split(setting, ",")
	for i := range items {
		items[i] = strings.TrimSpace(items[i])
	}
	return items
}

// CheckAddress returns an error unless address is a valid host:port.
func CheckAddress(address string) error {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return fmt.Errorf("%q is not host:port", address)
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || strconv.FormatUint(n, 10) != port {
		return fmt.Errorf("%q: %q is not a port", address, port)
	}
	if strings.ContainsAny(host, " /") {
		return fmt.Errorf("%q: %q is not a host", address, host)
	}
	return nil
}

// IsLoopback reports whether only this machine can reach the address. It does not resolve names other than localhost,
// because the result could change after the check.
func IsLoopback(address string) bool {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return false
	}
	if host == "localhost" {
		return true
	}
	ip := net.ParseIP(host)
	return ip != nil && ip.IsLoopback()
}

var namePattern = regexp.MustCompile(`^[a-z0-9][a-z0-9-]{0,62}$`)

// ValidName reports whether s may name a node or a data centre.
func ValidName(s string) bool { return namePattern.MatchString(s) }

// CheckLoopback requires a valid loopback address, because the benchmarks do not use TLS.
func (f *SettingErrors) CheckLoopback(a NamedAddress) {
	err := CheckAddress(a.Value)
	f.Check(err == nil, a.Name, "%v", err)
	f.Check(err != nil || IsLoopback(a.Value), a.Name, "%q is not loopback: this command does not support TLS, so it runs only against local nodes", a.Value)
}
