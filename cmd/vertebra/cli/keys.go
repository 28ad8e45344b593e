package cli

import (
	"context"
	"errors"
	"fmt"
	"os/exec"

	"github.com/spf13/pflag"

	"vertebra/storage/sealed"
)

// Flags that name the source of the encryption keys. No flag holds a key itself, because every user of the machine can
// read a command line.
const (
	KeyFileFlag     = "encryption-key-file"
	KeyFileUsage    = "file with the keys for encryption at rest (default no encryption)"
	KeyCommandFlag  = "encryption-key-command"
	KeyCommandUsage = "command that prints the encryption keys, such as a key management client"
)

// KeySource is a file or command that provides encryption keys. The zero value means no encryption.
type KeySource struct{ File, Command string }

// Flags adds the flags that set k.
func (k *KeySource) Flags(flags *pflag.FlagSet) {
	flags.StringVar(&k.File, KeyFileFlag, "", KeyFileUsage)
	flags.StringVar(&k.Command, KeyCommandFlag, "", KeyCommandUsage)
}

// Open reads the keys. It returns nil if no source is set.
func (k KeySource) Open(ctx context.Context) (*sealed.Keyring, error) {
	switch {
	case k.File != "" && k.Command != "":
		return nil, &SettingError{KeyCommandFlag, fmt.Sprintf("cannot be used together with --%s", KeyFileFlag)}
	case k.File != "":
		keys, err := sealed.OpenKeyring(ctx, sealed.FileSource{Path: k.File})
		if err != nil {
			return nil, &SettingError{KeyFileFlag, err.Error()}
		}
		return keys, nil
	case k.Command != "":
		keys, err := sealed.OpenKeyring(ctx, sealed.CommandSource{Command: k.Command})
		if errors.As(err, new(*exec.ExitError)) {
			err = fmt.Errorf("%w (its output may contain keys, and is not shown: run it by hand as this user)", err)
		}
		if err != nil {
			return nil, &SettingError{KeyCommandFlag, err.Error()}
		}
		return keys, nil
	}
	return nil, nil
}
