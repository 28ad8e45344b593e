package main

import (
	"context"
	"fmt"

	"github.com/spf13/pflag"

	"vertebra/storage/sealed"
)

// Flags that name the source of the encryption keys. No flag holds a key itself, because every user of the machine can
// read a command line.
const (
	keyFileFlag     = "encryption-key-file"
	keyFileUsage    = "file with the keys for encryption at rest (default no encryption)"
	keyCommandFlag  = "encryption-key-command"
	keyCommandUsage = "command that prints the encryption keys, such as a key management client"
)

// keySource is a file or command that provides encryption keys. The zero value means no encryption.
type keySource struct{ file, command string }

func (s *settings) keySource() keySource {
	return keySource{s.EncryptionKeyFile, s.EncryptionKeyCommand}
}

// flags adds the flags that set k.
func (k *keySource) flags(flags *pflag.FlagSet) {
	flags.StringVar(&k.file, keyFileFlag, "", keyFileUsage)
	flags.StringVar(&k.command, keyCommandFlag, "", keyCommandUsage)
}

// open reads the keys. It returns nil if no source is set.
func (k keySource) open(ctx context.Context) (*sealed.Keyring, error) {
	switch {
	case k.file != "" && k.command != "":
		return nil, &settingError{keyCommandFlag, fmt.Sprintf("cannot be used together with --%s", keyFileFlag)}
	case k.file != "":
		keys, err := sealed.OpenKeyring(ctx, sealed.FileSource{Path: k.file})
		if err != nil {
			return nil, &settingError{keyFileFlag, err.Error()}
		}
		return keys, nil
	case k.command != "":
		keys, err := sealed.OpenKeyring(ctx, sealed.CommandSource{Command: k.command})
		if err != nil {
			return nil, &settingError{keyCommandFlag, err.Error()}
		}
		return keys, nil
	}
	return nil, nil
}
