package main

import (
	"errors"
	"strconv"
	"strings"

	"github.com/spf13/pflag"
)

// leaseMode is the value of --read-leases: all that a boolean flag takes, or auto.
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

// chosen is "true" or "false", and empty where the node decides.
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
		return errors.New("it is true, false or auto")
	}
	*m = leaseMode(strconv.FormatBool(on))
	return nil
}

// String implements pflag.Value.
func (m *leaseMode) String() string { return string(*m) }

// Type implements pflag.Value. Help shows a switch, as which the flag was released.
func (*leaseMode) Type() string { return "bool" }

// kindOf is the type of a flag's value.
func kindOf(flag *pflag.Flag) string {
	if _, is := flag.Value.(*leaseMode); is {
		return "mode"
	}
	return flag.Value.Type()
}
