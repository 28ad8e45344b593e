package prescribing

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"math/big"
	mathrand "math/rand/v2"
)

// SeededKey derives a key of a smartcard's size from a seed, so that generated orders are reproducible. The key is not
// secret, and no CA vouches for it.
func SeededKey(seed uint64) *rsa.PrivateKey {
	const exponent, primeBytes = 65537, 128
	rng, one, e := mathrand.New(mathrand.NewPCG(seed, exponent)), big.NewInt(1), big.NewInt(exponent)
	prime := func() *big.Int {
		b := make([]byte, primeBytes)
		for {
			for i := range b {
				b[i] = byte(rng.Uint64())
			}
			b[0] |= 0xc0 // the product then has its full length
			b[primeBytes-1] |= 1
			p := new(big.Int).SetBytes(b)
			if new(big.Int).Mod(p, e).Cmp(one) != 0 && p.ProbablyPrime(0) {
				return p
			}
		}
	}
	p, q := prime(), prime()
	totient := new(big.Int).Mul(new(big.Int).Sub(p, one), new(big.Int).Sub(q, one))
	key := &rsa.PrivateKey{
		PublicKey: rsa.PublicKey{N: new(big.Int).Mul(p, q), E: exponent},
		D:         new(big.Int).ModInverse(e, totient),
		Primes:    []*big.Int{p, q},
	}
	key.Precompute()
	return key
}

// SelfSigned returns the signer for a key and a certificate that the key itself signs. It is deterministic.
func SelfSigned(key *rsa.PrivateKey, form *x509.Certificate) (*Signer, error) {
	der, err := x509.CreateCertificate(rand.Reader, form, form, &key.PublicKey, key)
	if err != nil {
		return nil, fmt.Errorf("prescribing: %w", err)
	}
	return &Signer{key, base64.StdEncoding.EncodeToString(der)}, nil
}
