package keystore

import (
	"bytes"
	"crypto"
	"crypto/aes"
	"crypto/cipher"
	"crypto/des"
	"crypto/md5"
	"crypto/pbkdf2"
	"crypto/rc4"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"hash"
	"slices"
	"unicode/utf16"

	"github.com/youmark/pkcs8"
)

// This file decrypts what a password protects in PKCS#8 keys and PKCS#12 stores: PBES1 and PBES2 of RFC 8018, and the schemes of
// RFC 7292, appendix C. It encrypts nothing.

const (
	oidMD5DES  = "1.2.840.113549.1.5.3"
	oidPBKDF2  = "1.2.840.113549.1.5.12"
	oidPBES2   = "1.2.840.113549.1.5.13"
	oidPBMAC1  = "1.2.840.113549.1.5.14"
	oidRC4x128 = "1.2.840.113549.1.12.1.1"
	oidRC4x40  = "1.2.840.113549.1.12.1.2"
	oid3DES    = "1.2.840.113549.1.12.1.3"
	oidRC2x128 = "1.2.840.113549.1.12.1.5"
	oidRC2x40  = "1.2.840.113549.1.12.1.6"
	oidAES128  = "2.16.840.1.101.3.4.1.2"
	oidAES192  = "2.16.840.1.101.3.4.1.22"
	oidAES256  = "2.16.840.1.101.3.4.1.42"
)

// iterationsMax is Java's bound on the work that a file may ask for.
const iterationsMax = 5_000_000

var errKeyPassword = errors.New("it cannot be decrypted; is ssl.key.password right?")

// unknownAlgorithm is the object identifier of an algorithm that is not supported.
type unknownAlgorithm string

func (u unknownAlgorithm) Error() string { return "the algorithm " + string(u) + " is not supported" }

// hashOf returns the hash function of a digest or of its HMAC.
func hashOf(algorithm pkix.AlgorithmIdentifier) (func() hash.Hash, error) {
	switch id := algorithm.Algorithm.String(); id {
	case "", "1.3.14.3.2.26", "1.2.840.113549.2.7": // SHA-1 is the default of PBKDF2
		return sha1.New, nil
	case "2.16.840.1.101.3.4.2.4", "1.2.840.113549.2.8":
		return sha256.New224, nil
	case "2.16.840.1.101.3.4.2.1", "1.2.840.113549.2.9":
		return sha256.New, nil
	case "2.16.840.1.101.3.4.2.2", "1.2.840.113549.2.10":
		return sha512.New384, nil
	case "2.16.840.1.101.3.4.2.3", "1.2.840.113549.2.11":
		return sha512.New, nil
	default:
		return nil, unknownAlgorithm(id)
	}
}

func checkIterations(n int) error {
	if n < 1 || n > iterationsMax {
		return fmt.Errorf("the password is to be hashed %d times; the range is 1 to %d", n, iterationsMax)
	}
	return nil
}

// decryptKey reads an EncryptedPrivateKeyInfo.
func decryptKey(der []byte, password string) (crypto.PrivateKey, error) {
	var info struct {
		Algorithm pkix.AlgorithmIdentifier
		Data      []byte
	}
	if _, err := asn1.Unmarshal(der, &info); err != nil {
		return nil, fmt.Errorf("the encrypted key is damaged: %w", err)
	}
	plain, err := decrypt(info.Algorithm, info.Data, password)
	if _, unknown := errors.AsType[unknownAlgorithm](err); unknown && info.Algorithm.Algorithm.String() == oidPBES2 {
		return pkcs8.ParsePKCS8PrivateKey(der, []byte(password)) // scrypt and further ciphers of OpenSSL
	}
	if errors.Is(err, errPassword) {
		return nil, errKeyPassword
	} else if err != nil {
		return nil, err
	}
	return x509.ParsePKCS8PrivateKey(plain)
}

// decrypt returns the encrypted ASN.1 value, in DER. A wrong password gives errPassword.
func decrypt(algorithm pkix.AlgorithmIdentifier, data []byte, password string) ([]byte, error) {
	for _, units := range bmpForms(password) {
		plain, err := decryptWith(algorithm, data, password, units)
		if err != nil && !errors.Is(err, errPassword) {
			return nil, err
		}
		// Padding shows a wrong password only most of the time, and RC4 has none.
		if der, rest, err := toDER(plain, 0); err == nil && len(rest) == 0 {
			return der, nil
		}
	}
	return nil, errPassword
}

// decryptWith decrypts with a password, which the schemes of PKCS#12 take as units of UTF-16.
func decryptWith(algorithm pkix.AlgorithmIdentifier, data []byte, password string, units []byte) ([]byte, error) {
	id := algorithm.Algorithm.String()
	if id == oidPBES2 {
		return decryptPBES2(algorithm.Parameters.FullBytes, data, password)
	}
	size, known := map[string]int{oidMD5DES: 8, oidRC4x128: 16, oidRC4x40: 5, oid3DES: 24, oidRC2x128: 16, oidRC2x40: 5}[id]
	if !known {
		return nil, unknownAlgorithm(id)
	}
	var p struct {
		Salt       []byte
		Iterations int
	}
	if _, err := asn1.Unmarshal(algorithm.Parameters.FullBytes, &p); err != nil {
		return nil, err
	}
	if err := checkIterations(p.Iterations); err != nil {
		return nil, err
	}
	if id == oidMD5DES { // PBKDF1
		sum := md5.Sum(append([]byte(password), p.Salt...))
		for range p.Iterations - 1 {
			sum = md5.Sum(sum[:])
		}
		return decryptCBC(des.NewCipher, sum[:size], sum[size:], data)
	}
	key := derivePKCS12(sha1.New, units, p.Salt, p.Iterations, forKey, size)
	if id == oidRC4x128 || id == oidRC4x40 {
		stream, err := rc4.NewCipher(key)
		if err != nil {
			return nil, err
		}
		plain := make([]byte, len(data))
		stream.XORKeyStream(plain, data)
		return plain, nil
	}
	block := newRC2
	if id == oid3DES {
		block = des.NewTripleDESCipher
	}
	return decryptCBC(block, key, derivePKCS12(sha1.New, units, p.Salt, p.Iterations, forIV, 8), data)
}

// derivedScheme is the parameters of PBES2 and PBMAC1: how a key is derived, and what is done with it.
type derivedScheme struct{ Derivation, Scheme pkix.AlgorithmIdentifier }

func decryptPBES2(parameters, data []byte, password string) ([]byte, error) {
	var p derivedScheme
	if _, err := asn1.Unmarshal(parameters, &p); err != nil {
		return nil, err
	}
	size, known := map[string]int{oidAES128: 16, oidAES192: 24, oidAES256: 32}[p.Scheme.Algorithm.String()]
	if !known {
		return nil, unknownAlgorithm(p.Scheme.Algorithm.String())
	}
	key, err := derivePBKDF2(p.Derivation, password, size)
	if err != nil {
		return nil, err
	}
	return decryptCBC(aes.NewCipher, key, p.Scheme.Parameters.Bytes, data)
}

// derivePBKDF2 derives a key of a size, or for 0 of the size that the parameters give.
func derivePBKDF2(algorithm pkix.AlgorithmIdentifier, password string, size int) ([]byte, error) {
	if id := algorithm.Algorithm.String(); id != oidPBKDF2 {
		return nil, unknownAlgorithm(id)
	}
	var p struct {
		Salt       []byte
		Iterations int
		Size       int                      `asn1:"optional"`
		Function   pkix.AlgorithmIdentifier `asn1:"optional"`
	}
	if _, err := asn1.Unmarshal(algorithm.Parameters.FullBytes, &p); err != nil {
		return nil, err
	}
	if size == 0 {
		if size = p.Size; size < sha1.Size || size > sha512.Size { // a short key would let any password pass (RFC 9579, section 9)
			return nil, fmt.Errorf("the key of the checksum has %d bytes", size)
		}
	}
	function, err := hashOf(p.Function)
	if err = errors.Join(err, checkIterations(p.Iterations)); err != nil {
		return nil, err
	}
	return pbkdf2.Key(function, password, p.Salt, p.Iterations, size)
}

func decryptCBC(newBlock func([]byte) (cipher.Block, error), key, iv, data []byte) ([]byte, error) {
	block, err := newBlock(key)
	if err != nil {
		return nil, err
	}
	size := block.BlockSize()
	if len(iv) != size || len(data) == 0 || len(data)%size != 0 {
		return nil, errors.New("the encrypted data is damaged")
	}
	plain := make([]byte, len(data))
	cipher.NewCBCDecrypter(block, iv).CryptBlocks(plain, data)
	pad := plain[len(plain)-1]
	if pad == 0 || int(pad) > size || !bytes.HasSuffix(plain, bytes.Repeat([]byte{pad}, int(pad))) {
		return nil, errPassword
	}
	return plain[:len(plain)-int(pad)], nil
}

// bmpForms returns a password as PKCS#12 hashes it: UTF-16, big-endian, with a zero at the end. Windows leaves out the zero of an
// empty password, which therefore has two forms.
func bmpForms(password string) [][]byte {
	var b []byte
	for _, unit := range utf16.Encode([]rune(password + "\x00")) {
		b = append(b, byte(unit>>8), byte(unit))
	}
	if password == "" {
		return [][]byte{b, nil}
	}
	return [][]byte{b}
}

// What derivePKCS12 derives.
const (
	forKey = 1
	forIV  = 2
	forMAC = 3
)

// derivePKCS12 is the key derivation of RFC 7292, appendix B.2.
func derivePKCS12(function func() hash.Hash, password, salt []byte, iterations int, purpose byte, size int) (key []byte) {
	h := function()
	v := h.BlockSize()
	fill := func(b []byte) []byte { // repeats b up to a multiple of v
		filled := make([]byte, (len(b)+v-1)/v*v)
		for i := range filled {
			filled[i] = b[i%len(b)]
		}
		return filled
	}
	input := slices.Concat(bytes.Repeat([]byte{purpose}, v), fill(salt), fill(password))
	for len(key) < size {
		sum := input
		var buffer []byte
		for range iterations {
			h.Reset()
			h.Write(sum)
			buffer = h.Sum(buffer[:0])
			sum = buffer
		}
		key = append(key, sum...)
		addend := fill(sum)
		for block := range slices.Chunk(input[v:], v) { // block += addend + 1
			for i, carry := v-1, 1; i >= 0; i-- {
				carry += int(block[i]) + int(addend[i])
				block[i], carry = byte(carry), carry>>8
			}
		}
	}
	return key[:size]
}
