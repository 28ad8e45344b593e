package certs

import (
	"bytes"
	"crypto/rand"
	"crypto/x509"
	"encoding/binary"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"vertebra/api/framework/pemfile"
)

func readText(t testing.TB, file string) string {
	t.Helper()
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func writeText(t testing.TB, file, text string) {
	t.Helper()
	if err := putFile(file, []byte(text)); err != nil {
		t.Fatal(err)
	}
}

func inUTF16(order binary.ByteOrder, text string) string {
	data, _ := binary.Append(nil, order, utf16.Encode([]rune(text)))
	return string(data)
}

// savedForms returns the ways in which editors and portals save a file.
func savedForms() map[string]func(string) string {
	newlines := func(with string) func(string) string {
		return func(s string) string { return strings.ReplaceAll(s, "\n", with) }
	}
	return map[string]func(string) string{
		"CRLF": newlines("\r\n"), "CR": newlines("\r"), "blank lines": newlines("\r\r\n"), "indented": newlines(" \n\t"),
		"no final newline": strings.TrimSpace,
		"byte order mark":  func(s string) string { return "\ufeff" + s },
		"Ctrl-Z":           func(s string) string { return s + "\x1a" },
		"comments":         func(s string) string { return "subject=Z\xfcrich\n-----\n" + strings.Repeat("aF", 32) + "\n" + s },
		"disabled copy":    func(s string) string { return "# " + newlines("\n# ")(s) + "\n" + s },
		"UTF-16LE":         func(s string) string { return inUTF16(binary.LittleEndian, "\ufeffGyőr\r\n"+s) },
		"UTF-16BE":         func(s string) string { return inUTF16(binary.BigEndian, "\ufeff"+s) },
	}
}

func sampleBlock() string {
	return string(pemfile.Encode(&pem.Block{Type: "X509 CRL", Bytes: bytes.Repeat([]byte("content"), 15)}))
}

func TestJoinedFilesAreReadWholeOrRejected(t *testing.T) {
	block := sampleBlock()
	for first, a := range savedForms() {
		for second, b := range savedForms() {
			blocks, err := pemfile.Decode([]byte(a(block) + b(block)))
			mixed := first != second && strings.Contains(first+second, "UTF-16")
			if mixed && err != nil {
				continue
			}
			if err != nil || string(pemfile.Encode(blocks...)) != block+block {
				t.Errorf("%s, then %s: %d blocks, %v", first, second, len(blocks), err)
			}
		}
	}
}

func TestDamageIsReported(t *testing.T) {
	block := sampleBlock()
	damaged := []string{"\x00\x00\x00\x00", "0\x82\x01\x02", strings.ReplaceAll(block, "-----", "——"), "# CA" + block,
		strings.Replace(block, "Y", "!", 1), block[30:], block[1:]}
	for length := 1; length < len(block)-1; length++ {
		damaged = append(damaged, block[:length])
	}
	for _, part := range damaged {
		for _, text := range []string{block + part, part + block, inUTF16(binary.LittleEndian, "\ufeff"+block+part)} {
			if _, err := pemfile.Decode([]byte(text)); err == nil {
				t.Errorf("no error for %q", text)
			}
		}
	}
}

func TestDamagedUTF16IsReported(t *testing.T) {
	block := sampleBlock()
	for name, text := range map[string]string{
		"no mark":            inUTF16(binary.LittleEndian, block),
		"cut in a character": inUTF16(binary.LittleEndian, "\ufeff"+block+"---") + "-",
	} {
		if _, err := pemfile.Decode([]byte(text)); err == nil || !strings.Contains(err.Error(), "UTF-16") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Whatever surrounds a block, it is read or there is an error.
func FuzzPEM(f *testing.F) {
	block := sampleBlock()
	for _, save := range savedForms() {
		f.Add(save(block), "# end")
	}
	f.Fuzz(func(t *testing.T, before, after string) {
		_, _ = pemfile.Decode([]byte(before))
		blocks, err := pemfile.Decode([]byte(before + block + after))
		if err == nil && !strings.Contains(string(pemfile.Encode(blocks...)), block) {
			t.Error("a block was skipped silently")
		}
	})
}

func TestEveryFileWorksInEverySavedForm(t *testing.T) {
	for name, save := range savedForms() {
		dir := makeFolder(t, options("n1"))
		revoke := func() error { return Revoke(dir, "clients", []string{Gateway}, time.Now(), rand.Reader) }
		if err := revoke(); err != nil {
			t.Fatal(err)
		}
		files, _ := filepath.Glob(dir + "/*.???")
		for _, file := range files {
			writeText(t, file, save(readText(t, file)))
		}
		folder, openErr := open(dir, "n1")
		_, proxyErr := OpenProxy(dir+"/nodes-ca.pem", dir+"/n1.pem", dir+"/n1.key", slog.New(slog.DiscardHandler))
		_, clientErr := Client(dir, Gateway)
		_, extendErr := Extend(dir, options("n2"))
		if err := errors.Join(openErr, proxyErr, clientErr, extendErr, revoke()); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		_, problems := folder.Validities()
		if len(problems) > 0 {
			t.Errorf("%s: %v", name, problems)
		}
		plain := x509.NewCertPool().AppendCertsFromPEM([]byte(readText(t, dir+"/nodes-ca.pem")))
		if err := pemfile.CheckPlain(dir + "/nodes-ca.pem"); plain != (err == nil) {
			t.Errorf("%s: crypto/x509 reads it: %v, but got %v", name, plain, err)
		}
	}
}

func TestStartRejectsWhatAReloadRejects(t *testing.T) {
	dir, other := makeFolder(t, options("n1")), makeFolder(t, options("n1"))
	for _, d := range []string{dir, other} {
		if err := Revoke(d, "clients", []string{Gateway}, time.Now(), rand.Reader); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"nodes-ca.pem", "clients-ca.pem", "clients-crl.pem", "n1.pem", "n1-server.key"} {
		file := filepath.Join(dir, name)
		whole := readText(t, file)
		texts := []string{whole + whole[:100], whole + "\x00\x00", "\ufeff" + sampleBlock()[:40] + "\n" + whole}
		if !strings.HasSuffix(name, "-ca.pem") { // encoding/pem does not see the unsuitable block
			texts = append(texts, "\ufeff"+readText(t, filepath.Join(other, name))+whole)
		}
		for _, text := range texts {
			running, err := open(dir, "n1")
			if err != nil {
				t.Fatal(err)
			}
			writeText(t, file, text)
			if _, problems := running.Validities(); !strings.Contains(fmt.Sprint(problems), name) {
				t.Errorf("%s: a running node reports %v", name, problems)
			}
			if _, err := open(dir, "n1"); !strings.Contains(fmt.Sprint(err), name) {
				t.Errorf("%s: a starting node got %v", name, err)
			}
			writeText(t, file, whole)
			if _, problems := running.Validities(); len(problems) > 0 {
				t.Errorf("after the repair: %v", problems)
			}
		}
	}
}
