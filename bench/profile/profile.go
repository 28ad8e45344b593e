package profile

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"vertebra/bench/call"
	"vertebra/bench/people"
	"vertebra/bench/prescribing"
)

// format is the version of the file format.
const format = 1

// MinPeople is the size of the smallest population.
const MinPeople = 16

var idPattern = regexp.MustCompile(`^[A-Z2-7]{10}$`)

// Profile holds the population and the credentials of a benchmark.
type Profile struct {
	Format int    `json:"bench_profile"`
	ID     string `json:"id"`

	// The population is the first People isolated patients of Seed. The first Loaded of them have all their records.
	Seed            uint64 `json:"seed"`
	NationalDensity bool   `json:"national_density"`
	People          int    `json:"people"`
	Loaded          int    `json:"loaded"`
	Vaccinations    bool   `json:"vaccinations"`
	// If Imported exceeds People, it is the total number of patients. The additional patients have no other records.
	Imported int `json:"imported,omitempty"`
	// Skipped holds the sorted indexes of the patients whose NHS numbers belong to other records.
	Skipped []int `json:"skipped,omitempty"`

	// Gateway reports whether the cluster trusts gateway headers instead of issuing tokens.
	Gateway bool `json:"gateway"`
	// Key signs the assertions of the applications and the ID tokens of the user. It is in PKCS #1 form.
	Key           []byte `json:"key"`
	MailboxSecret string `json:"mailbox_secret"`
	// If set, Prescriber is the certificate and key that sign prescriptions, in PEM form.
	Prescriber string `json:"prescriber,omitempty"`

	key *rsa.PrivateKey
}

// New returns a profile with new credentials and no population.
func New() (*Profile, error) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return nil, err
	}
	return &Profile{
		Format: format, ID: rand.Text()[:10], Key: x509.MarshalPKCS1PrivateKey(key), MailboxSecret: rand.Text(), key: key,
	}, nil
}

// Parse parses a file that Save wrote. Its errors do not quote the file.
func Parse(data []byte) (p *Profile, err error) {
	p = new(Profile)
	switch {
	case json.Unmarshal(data, p) != nil || p.Format == 0:
		return nil, errors.New("the file is not a profile from 'vertebra bench prepare', or is cut off")
	case p.Format != format:
		return nil, fmt.Errorf("the profile has format %d, which this release cannot read", p.Format)
	case p.People < MinPeople || p.People > people.MaxPeople || p.Loaded < 0 || p.Loaded > p.People ||
		p.Imported < 0 || p.Imported > people.MaxPeople || !slices.IsSorted(p.Skipped):
		return nil, errors.New("the profile's population is invalid")
	}
	if p.key, err = x509.ParsePKCS1PrivateKey(p.Key); err != nil || !idPattern.MatchString(p.ID) {
		return nil, errors.New("the profile's credentials are invalid")
	}
	return p, nil
}

// Save replaces the file atomically. Only its owner can read it.
func (p *Profile) Save(path string) error {
	file, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*")
	if err != nil {
		return err
	}
	if err = errors.Join(json.NewEncoder(file).Encode(p), file.Sync(), file.Close()); err == nil {
		err = os.Rename(file.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(file.Name()))
	}
	return nil
}

// Patients returns the size of the population, including the imported patients.
func (p *Profile) Patients() int { return max(p.People, p.Imported) }

// Generator returns the generator of the population.
func (p *Profile) Generator() *people.Generator {
	return people.New(p.Seed).WithNationalDensity(p.NationalDensity).Isolated()
}

// Mailbox returns the mailbox that receives the benchmark's events and referrals.
func (p *Profile) Mailbox() call.Mailbox {
	return call.Mailbox{ID: "BENCH" + p.ID, Password: p.MailboxSecret, Key: p.MailboxSecret}
}

// Signer returns the signer of prescriptions. If p is nil or has no Prescriber, only a benchmark's own cluster trusts it.
func (p *Profile) Signer() (*prescribing.Signer, error) {
	if p == nil || p.Prescriber == "" {
		return prescribing.NewSigner(time.Now())
	}
	return prescribing.ParseSigner([]byte(p.Prescriber))
}
