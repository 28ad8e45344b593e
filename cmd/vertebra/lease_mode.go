package main

import (
	"errors"
	"strconv"
	"strings"

	"github.com/spf13/pflag"
)

// leaseMode is the value of --read-leases: a boolean or "auto".
type leaseMode string

const (
	leasesAuto   leaseMode = "auto"
	leasesAlways leaseMode = "true"
)

// addLeaseFlag adds --read-leases, which without a value means true.
func addLeaseFlag(flags *pflag.FlagSet, usage string) {
	mode := leasesAuto
	flags.VarPF(&mode, "read-leases", "", usage).NoOptDefVal = string(leasesAlways)
}

// chosen returns "true" or "false", or "" for auto.
func (m leaseMode) chosen() string {
	if m == leasesAuto {
		return ""
	}
	return string(m)
}

// Set implements pflag.Value.
func (m *leaseMode) Set(text string) error {
	if strings.EqualFold(text, string(leasesAuto)) {
		*m = leasesAuto
		return nil
	}
	on, err := strconv.ParseBool(text)
	if err != nil {
		return errors.New("must be true, false or auto")
	}
	*m = leaseMode(strconv.FormatBool(on))
	return nil
}

// String implements pflag.Value.
func (m *leaseMode) String() string { return string(*m) }

// Type implements pflag.Value. It returns "bool" because the flag was released as a boolean.
func (*leaseMode) Type() string { return "bool" }

// kindOf returns the type of a flag's value, or "mode" for a leaseMode.
func kindOf(flag *pflag.Flag) string {
	if _, is := flag.Value.(*leaseMode); is {
		return "mode"
	}
	return flag.Value.Type()
}
