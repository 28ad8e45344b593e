package cli

import (
	"errors"
	"strconv"
	"strings"

	"github.com/spf13/pflag"
)

// LeaseMode is the value of --read-leases: a boolean, or "auto", which means true.
type LeaseMode string

// Values of --read-leases.
const (
	LeasesAuto   LeaseMode = "auto"
	LeasesAlways LeaseMode = "true"
)

// AddLeaseFlag adds --read-leases, which without a value means true.
func AddLeaseFlag(flags *pflag.FlagSet, usage string) {
	mode := LeasesAuto
	flags.VarPF(&mode, "read-leases", "", usage).NoOptDefVal = string(LeasesAlways)
}

// Chosen returns "true" or "false", or "" for auto.
func (m LeaseMode) Chosen() string {
	if m == LeasesAuto {
		return ""
	}
	return string(m)
}

// Enabled reports whether the mode uses leases.
func (m LeaseMode) Enabled() bool { return m != "false" }

// Set implements pflag.Value.
func (m *LeaseMode) Set(text string) error {
	if strings.EqualFold(text, string(LeasesAuto)) {
		*m = LeasesAuto
		return nil
	}
	on, err := strconv.ParseBool(text)
	if err != nil {
		return errors.New("must be true, false or auto")
	}
	*m = LeaseMode(strconv.FormatBool(on))
	return nil
}

// String implements pflag.Value.
func (m *LeaseMode) String() string { return string(*m) }

// Type implements pflag.Value. It returns "bool" because the flag was released as a boolean.
func (*LeaseMode) Type() string { return "bool" }

// kindOf returns the type of a flag's value, or "mode" for a LeaseMode.
func kindOf(flag *pflag.Flag) string {
	if _, is := flag.Value.(*LeaseMode); is {
		return "mode"
	}
	return flag.Value.Type()
}
