package benchcmd

import (
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/pflag"

	"vertebra/api/client"
	"vertebra/bench/harness"
	"vertebra/bench/profile"
	"vertebra/cmd/vertebra/certs"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/textfile"
	"vertebra/storage/sealed"
)

// accessSettings holds the settings with which bench prepare and bench run reach a running cluster.
type accessSettings struct {
	Profile     string `koanf:"profile"`
	Certs       string `koanf:"certs"`
	AllowRemote bool   `koanf:"allow-remote"`
}

func addAccessFlags(flags *pflag.FlagSet, profileUsage string) {
	flags.String("profile", "", profileUsage)
	flags.String("certs", "", "directory with clients-ca.pem, for TLS; also gateway.pem and .key if nodes require "+
		"client certificates, and operator.pem and .key if their admin ports use TLS")
	flags.Bool("allow-remote", false, "allow addresses other than loopback")
	// VERTEBRA_CERTS is a setting of serve, and consent to load another host must not be left in the environment.
	for _, name := range []string{"certs", "allow-remote"} {
		flags.Lookup(name).Annotations = map[string][]string{cli.CommandLineOnly: nil}
	}
}

// loadTLS returns the TLS configurations for the client ports and the admin ports. Nil means plain connections.
func (s accessSettings) loadTLS(f *cli.SettingErrors) (clients, admin *tls.Config) {
	if s.Certs == "" {
		return nil, nil
	}
	has := func(name string) bool {
		_, err := os.Stat(filepath.Join(s.Certs, name+".pem"))
		return !errors.Is(err, os.ErrNotExist)
	}
	clients, err := client.LoadTLS(filepath.Join(s.Certs, "clients-ca.pem"), "", "")
	if err == nil && has(certs.Gateway) {
		clients, err = certs.Client(s.Certs, certs.Gateway)
	}
	if err == nil && has(certs.Operator) {
		admin, err = certs.Client(s.Certs, certs.Operator)
	}
	f.Check(err == nil, "certs", "%v", err)
	return clients, admin
}

// checkNode checks a node's addresses, of which only HTTP is required. Another host needs consent, TLS and a profile.
func (s accessSettings) checkNode(f *cli.SettingErrors, n harness.Node, adminTLS bool) {
	for _, a := range []cli.NamedAddress{
		{Name: "http", Value: n.HTTP}, {Name: "grpc", Value: n.GRPC}, {Name: "admin", Value: n.Admin},
	} {
		advice := ""
		switch err := cli.CheckAddress(a.Value); {
		case err != nil:
			f.Check(a.Value == "" && a.Name != "http", a.Name, "%v", err)
		case cli.IsLoopback(a.Value):
		case a.Name == "admin" && s.Profile == "" && cli.IsLoopback(n.HTTP): // only a local node's metrics are read
		case !s.AllowRemote:
			advice = "add --allow-remote to put load and synthetic patients on another host"
		case s.Certs == "":
			advice = "set --certs, because another host must be reached over TLS"
		case s.Profile == "":
			advice = "set --profile to a file from 'vertebra bench prepare'"
		case a.Name == "admin" && !adminTLS:
			advice = "--certs must contain operator.pem and operator.key"
		}
		f.Check(advice == "", a.Name, "%q is not loopback: %s", a.Value, advice)
	}
}

// readSecret reads a text file that other users must not be able to read.
func readSecret(path string) ([]byte, error) {
	if err := sealed.CheckPrivate(path); err != nil {
		return nil, err
	}
	return textfile.Read(path)
}

func readProfile(path string) (*profile.Profile, error) {
	data, err := readSecret(path)
	if err != nil {
		return nil, err
	}
	p, err := profile.Parse(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return p, nil
}

// checkPopulation rejects flags that contradict a profile.
func checkPopulation(f *cli.SettingErrors, flags *pflag.FlagSet, p *profile.Profile, seed uint64, national bool) {
	f.Check(!flags.Changed("seed") || seed == p.Seed, "seed", "the profile was prepared with %d", p.Seed)
	f.Check(!flags.Changed("national-density") || national == p.NationalDensity, "national-density",
		"the profile was prepared with %t", p.NationalDensity)
}

// planRunning validates the settings for running nodes, and adds them to the plan.
func (s *runSettings) planRunning(plan *harness.Plan, flags *pflag.FlagSet) (f cli.SettingErrors) {
	f.Check(s.Attempts >= 0 && s.Attempts <= 10, "attempts", "%d is not between 1 and 10", s.Attempts)
	f.Check(len(s.GRPC) == len(s.HTTP) || len(s.GRPC) == 0 && s.Access.Profile != "", "grpc",
		"must list as many addresses as --http")
	f.Check(len(s.Admin) == len(s.HTTP) || len(s.Admin) == 0, "admin", "must list as many addresses as --http")
	f.Check(s.Running() || s.Access.Profile == "" && s.Access.Certs == "", "http", "is required with --profile or --certs")
	plan.Attempts, plan.HTTP2 = s.Attempts, s.HTTPVersion == "2"
	f.Check(plan.HTTP2 || s.HTTPVersion == "1.1", "http-version", "%q is not 1.1 or 2", s.HTTPVersion)
	f.Check(!plan.HTTP2 || s.Access.Certs != "", "http-version", "nodes offer HTTP/2 only with TLS: set --certs")
	plan.TLS, plan.AdminTLS = s.Access.loadTLS(&f)
	for i, address := range s.HTTP {
		n := harness.Node{HTTP: address}
		if i < len(s.GRPC) {
			n.GRPC = s.GRPC[i]
		}
		if i < len(s.Admin) {
			n.Admin = s.Admin[i]
		}
		s.Access.checkNode(&f, n, plan.AdminTLS != nil)
		plan.Running = append(plan.Running, n)
	}
	if s.Access.Profile != "" {
		s.planProfile(&f, plan, flags)
	}
	return f
}

// planProfile takes the population and the credentials from the profile.
func (s *runSettings) planProfile(f *cli.SettingErrors, plan *harness.Plan, flags *pflag.FlagSet) {
	p, err := readProfile(s.Access.Profile)
	f.Check(err == nil, "profile", "%v", err)
	if err != nil {
		return
	}
	load := &plan.Load
	if !flags.Changed("people") {
		load.People = p.Patients()
	}
	if plan.Attempts == 0 {
		plan.Attempts = 3
	}
	load.Profile, load.Seed, load.NationalDensity = p, p.Seed, p.NationalDensity
	checkPopulation(f, flags, p, s.Seed, s.National)
	f.Check(p.Loaded == p.People, "profile", "the preparation did not finish: repeat 'vertebra bench prepare'")
	f.Check(load.People <= p.Patients(), "people", "the profile has only %d", p.Patients())
	f.Check(p.Vaccinations || !load.Mix.NeedsVaccinations(), "workload",
		"needs vaccinations: repeat 'vertebra bench prepare' with --skip-vaccinations=false")
	f.Check(s.Token == "", "token", "cannot be used with --profile, which has credentials of its own")
}
