package e2e

import (
	"crypto/rand"
	"crypto/rsa"
	"sync"
	"testing"
)

// rsaKeys maps a key's name to the function that generates it once.
var rsaKeys sync.Map

// rsaKey returns the same key for the same name. Tests share keys because generating one costs more than most tests.
func rsaKey(t *testing.T, name string) *rsa.PrivateKey {
	t.Helper()
	generate, _ := rsaKeys.LoadOrStore(name, sync.OnceValues(func() (*rsa.PrivateKey, error) {
		return rsa.GenerateKey(rand.Reader, 2048)
	}))
	key, err := generate.(func() (*rsa.PrivateKey, error))()
	if err != nil {
		t.Fatal(err)
	}
	return key
}
