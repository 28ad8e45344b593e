package benchcmd

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"os"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"vertebra/bench"
	"vertebra/bench/call"
	"vertebra/bench/harness"
	"vertebra/bench/prescribing"
	"vertebra/bench/profile"
	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/cli"
)

// prepareSettings holds the settings of bench prepare.
type prepareSettings struct {
	Access           accessSettings `koanf:",squash"`
	HTTP             string         `koanf:"http"`
	GRPC             string         `koanf:"grpc"`
	Admin            string         `koanf:"admin"`
	People           int            `koanf:"people"`
	Imported         int            `koanf:"imported"`
	Seed             uint64         `koanf:"seed"`
	National         bool           `koanf:"national-density"`
	SkipVaccinations bool           `koanf:"skip-vaccinations"`
	Prescriber       string         `koanf:"prescriber"`
	Remove           bool           `koanf:"remove"`
}

// prepareFiles holds the contents of the files that the settings name.
type prepareFiles struct {
	profile             *profile.Profile
	clientTLS, adminTLS *tls.Config
}

func (p *benchProgram) benchPrepareCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "prepare",
		Short: "Register callers and load synthetic patients on a running cluster, for bench run",
		Long: `Register callers and load synthetic patients on a running cluster, for bench run.

Each patient gets three pointers and ten vaccinations, one in ten a summary, and one in twenty a
prescription. Their NHS numbers start with 9, and their practice is BENCH. A number that already
has another record is skipped, and that record is not changed. The patients cannot be deleted.
The command also dispenses one prescription, and warns if that fails.

The command writes --profile, which each generator needs. Its key can read and change every
patient, so keep it secret, and run the command with --remove when you have finished.

Repeat the command to resume it, to add patients, or to skip those that have since been replaced
or merged. Flags that you omit then keep their values from the profile.`,
		Example: `  vertebra bench prepare --profile bench.json --people 100000 --certs certs --allow-remote \
    --http n1.example:8080 --grpc n1.example:9090 --admin n1.example:7070`,
		Args: cobra.NoArgs,
	}
	flags := cmd.Flags()
	addAccessFlags(flags, "file for the population and the credentials; created if it is missing")
	flags.String("http", "127.0.0.1:8080", "FHIR address of a node")
	flags.String("grpc", "", "gRPC address of that node (default the port that the cluster lists)")
	flags.String("admin", "127.0.0.1:7070", "admin address of a node")
	flags.Int("people", 2000, "number of patients")
	flags.Int("imported", 0, "number of patients that the cluster already has from 'vertebra generate --benchmark'; "+
		"only the first --people get other records")
	flags.Uint64("seed", 1, "random seed for the patients")
	flags.Bool("national-density", false, cli.NationalDensityUsage)
	flags.Bool("skip-vaccinations", false, "load no vaccinations, which only the workloads care and whole-spine need")
	flags.String("prescriber", "", "PEM file with the certificate and RSA key that sign prescriptions "+
		"(default prescriber.pem and prescriber.key in --certs)")
	flags.Bool("remove", false, "unregister the profile's callers and delete its subscription; the patients remain")
	cmd.RunE = cli.WithSettings(p.Program, func(s *prepareSettings) (files prepareFiles, _ error) {
		var f cli.SettingErrors
		files.clientTLS, files.adminTLS = s.Access.loadTLS(&f)
		s.Access.checkNode(&f, harness.Node{HTTP: s.HTTP, GRPC: s.GRPC, Admin: s.Admin}, files.adminTLS != nil)
		f.Check(s.Admin != "" && (flags.Changed("admin") || !flags.Changed("http")), "admin",
			"is required with --http, so that both belong to the same cluster")
		f.Check(s.People >= profile.MinPeople && s.People <= cli.MaxPatients, "people", "%d is not between %d and %d",
			s.People, profile.MinPeople, cli.MaxPatients)
		f.Check(s.Imported >= 0 && s.Imported <= cli.MaxPatients, "imported", "%d is not between 0 and %d",
			s.Imported, cli.MaxPatients)
		f.Check(s.Access.Profile != "", "profile", "is required")
		if len(f) == 0 {
			files.profile = s.openProfile(&f, flags)
		}
		return files, errors.Join(f...)
	}, p.prepare)
	return cmd
}

// openProfile reads or creates the profile, and applies the flags to it.
func (s *prepareSettings) openProfile(f *cli.SettingErrors, flags *pflag.FlagSet) *profile.Profile {
	p, err := readProfile(s.Access.Profile)
	isNew := errors.Is(err, os.ErrNotExist) && !s.Remove
	if isNew {
		p, err = profile.New()
	}
	f.Check(err == nil, "profile", "%v", err)
	if err != nil {
		return nil
	}
	if isNew || p.Loaded == 0 && flags.Changed("seed") {
		p.Seed = s.Seed
	}
	if isNew || p.Loaded == 0 && flags.Changed("national-density") {
		p.NationalDensity = s.National
	}
	checkPopulation(f, flags, p, s.Seed, s.National)
	if isNew || flags.Changed("people") {
		p.People = s.People
	}
	if isNew || flags.Changed("imported") {
		p.Imported = s.Imported
	}
	if (isNew || flags.Changed("skip-vaccinations")) && p.Vaccinations == s.SkipVaccinations {
		p.Vaccinations, p.Loaded = !s.SkipVaccinations, 0
	}
	if p.Loaded >= p.People { // there is nothing to resume, so check every patient again
		p.Loaded = 0
	}
	if s.Prescriber != "" {
		pem, err := readSecret(s.Prescriber)
		if err == nil {
			_, err = prescribing.ParseSigner(pem)
		}
		f.Check(err == nil, "prescriber", "%v", err)
		p.Prescriber = string(pem)
	}
	if p.Prescriber == "" && s.Access.Certs != "" {
		card, err := prescribing.ReadCard(s.Access.Certs)
		f.Check(err == nil || errors.Is(err, os.ErrNotExist), "certs", "%v", err)
		p.Prescriber = string(card)
	}
	return p
}

func (p *benchProgram) prepare(ctx context.Context, s prepareSettings, files prepareFiles) error {
	admin := adminapi.NewClient([]string{s.Admin}, adminapi.ServicesPrefix, files.adminTLS)
	defer admin.Close()
	prepared, began := files.profile, time.Now()
	var warning string
	preparation := bench.Preparation{
		Target:  bench.Target{HTTP: s.HTTP, GRPC: s.GRPC, TLS: files.clientTLS},
		Profile: prepared,
		Admin: func(ctx context.Context, method, path string, body any) error {
			err := admin.Call(ctx, method, path, body, &struct{}{})
			if failure, ok := errors.AsType[*adminapi.CallError](err); ok && method == http.MethodDelete &&
				failure.Status == http.StatusNotFound {
				return nil
			}
			return err
		},
		Checkpoint: func() error {
			fmt.Fprintf(p.Stderr, "  %d of %d patients loaded\n", prepared.Loaded, prepared.People)
			return prepared.Save(s.Access.Profile)
		},
		Warn: func(err error) {
			warning = fmt.Sprintf("warning: a trial prescription failed, so workloads that dispense will too: %v\n", err)
			fmt.Fprint(p.Stderr, warning)
		},
	}
	if s.Remove {
		if err := preparation.Remove(ctx); err != nil {
			return err
		}
		_, err := fmt.Fprintf(p.Stdout, "removed the callers of %s; their tokens no longer work\n",
			prepared.APIKey(call.Worker))
		return err
	}
	if err := preparation.Run(ctx); err != nil {
		return err
	}
	_, err := fmt.Fprintf(p.Stdout, "prepared %d patients for %s in %v; skipped %d whose NHS numbers have other records\n"+
		"before you measure, wait until 'vertebra cluster status' shows no backlog of duplicate checks\n",
		prepared.People-len(prepared.Skipped), prepared.APIKey(call.Worker), time.Since(began).Round(time.Second),
		len(prepared.Skipped))
	fmt.Fprint(p.Stderr, warning) // again, because the progress of a long load hides it
	return err
}
