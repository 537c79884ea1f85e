package processes

import (
	"bytes"
	"crypto/tls"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"maps"
	"mime/multipart"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/cryptdir"
	"posthouse/simtest/need"
)

// A branch gets mail, a search and a large upload, and is killed. The plain branch proves that the search of the disk works.
func TestPartStolenDiskShowsNothing(t *testing.T) {
	t.Parallel()
	for name, isEncrypted := range map[string]bool{"Encrypted": true, "Plain": false} {
		t.Run(name, func(t *testing.T) {
			// With sync, a file reaches the disk even if it is deleted at once.
			if c := newDiskCompany(t, diskSize, "sync", "plzen"); c != nil {
				c.searchStolenDisk(isEncrypted)
			}
		})
	}
}

// The only candidate is destroyed, and both encrypted branches lose power. One of them stores the candidate's backup.
func TestPartCompanyRecoversFromPrintedKeys(t *testing.T) {
	t.Parallel()
	c := newDiskCompany(t, 4<<30, "defaults", "plzen", "brno")
	if c == nil {
		return
	}
	offices := []string{"hq", "plzen", "brno"}
	c.formCompany("--encrypt")
	for _, office := range offices {
		c.addSignedInUser("user-"+office, office)
	}
	earlierMail := c.write(offices, offices)
	c.arrives(earlierMail, offices)

	keeper, other := c.awaitCopies(), "brno"
	if keeper == other {
		other = "plzen"
	}
	recoveryKey := c.saveRecoveryKey(keeper)
	c.backUp("hq")

	c.replaceMachine("hq")
	for _, branch := range []string{keeper, other} {
		c.cutPower(branch)
		c.powerOn(branch)
		c.awaitLocked(branch)
	}

	c.unlockOnPage(keeper, recoveryKey)
	c.restoreHeadOffice(keeper) // it also waits for the other branch, whose key nobody has
	c.arrives(earlierMail, offices)

	for _, branch := range []string{keeper, other} {
		c.cutPower(branch)
		c.powerOn(branch)
		c.serves(branch, len(offices), time.Minute)
	}
	c.arrives(c.write(offices, offices), offices)
}

// The steps are those of "Convert an existing office" in docs/encryption.md.
func TestPartOfficeIsConvertedByReplacingItsMachine(t *testing.T) {
	t.Parallel()
	c := newDiskCompany(t, 4<<30, "defaults", "plzen")
	if c == nil {
		return
	}
	offices := []string{"hq", "plzen"}
	c.formCompany()
	for _, office := range offices {
		c.addSignedInUser("user-"+office, office)
	}
	c.awaitCopies()
	earlierMail := c.write(offices, offices)
	c.arrives(earlierMail, offices)

	c.enter("hq", "posthouse office drain plzen")
	c.replaceMachine("plzen")
	c.recoverBranch("plzen", "--encrypt")
	c.arrives(earlierMail, offices)

	c.cutPower("plzen")
	checkPolicy(t, c.disks["plzen"].image, "/data/encrypted")
	c.powerOn("plzen")
	c.arrives(earlierMail, offices)
}

// diskCompany is a company whose branches are behind routers, and have their data and temporary files on loop devices.
type diskCompany struct {
	*plainCompany
	disks map[string]*loopDisk // by branch
}

// newDiskCompany prepares the machines of hq and the branches. It runs the test again in a closed network, and returns nil in
// the original process after that run.
func newDiskCompany(t *testing.T, diskBytes int64, mountOptions string, branches ...string) *diskCompany {
	need.Root(t)
	need.Programs(t, "ip", "nft", "unshare", "debugfs")
	if !namespaced(t) {
		return nil
	}
	run(t, "mount", "--make-rshared", "/") // "ip netns exec" copies this namespace's mounts, and an unmount must reach the copies

	c := &diskCompany{plainCompany: &plainCompany{internet: newInternet(t)}, disks: map[string]*loopDisk{}}
	c.office("hq")
	for _, name := range branches {
		c.branch(name, "masquerade")
		disk := newLoopDisk(t, memoryFolder(), filepath.Join(c.Dir, name+"-disk"), diskBytes, mountOptions)
		c.disks[name] = disk

		n := &c.state.Nodes[len(c.state.Nodes)-1]
		n.DataDir = filepath.Join(disk.dir, "data")
		run(t, "sed", "-i", fmt.Sprintf("s|^data = .*|data = %q|", n.DataDir), n.ConfigFile)
		temporary := filepath.Join(disk.dir, "tmp")
		run(t, "mkdir", "-m", "700", n.DataDir, temporary)
		c.inside[name] = append(c.inside[name], "env", "TMPDIR="+temporary)
	}
	c.save()
	return c
}

func (c *diskCompany) addSignedInUser(name, office string) {
	c.person(name, office)
	u := c.User(office, 0)
	c.until(name+" signs in", time.Minute, func() error { return c.logsIn(u.Address, u.Password, office) })
}

// saveRecoveryKey returns the key from a branch's key sheet, and types it back.
func (c *diskCompany) saveRecoveryKey(branch string) string {
	sheet := JSON[struct{ Key string }](c.t, c.typed("hq", "", "office", "recovery-key", branch, "--json"))
	c.typed("hq", sheet.Key+"\n", "office", "confirm-key", branch)
	return sheet.Key
}

func (c *diskCompany) replaceMachine(office string) {
	c.procs[office].Kill()
	if err := os.RemoveAll(c.Node(office).DataDir); err != nil {
		c.t.Fatal(err)
	}
	c.start(office)
}

// cutPower kills a branch and unmounts its disk, because the kernel would keep the key.
func (c *diskCompany) cutPower(branch string) {
	c.procs[branch].Kill()
	c.disks[branch].unmount()
}

func (c *diskCompany) powerOn(branch string) {
	c.disks[branch].mount()
	c.procs[branch].Exec()
}

func (c *diskCompany) awaitLocked(branch string) {
	c.t.Helper()
	c.WaitFor(branch+" is locked", 30*time.Second, func() bool {
		out, _ := c.Command("status", "--socket", c.Node(branch).ControlSocket) // it fails while the office is locked
		return strings.Contains(out, "is locked")
	})
}

// unlockOnPage submits the recovery key to the page that a locked office serves at its IP address.
func (c *diskCompany) unlockOnPage(branch, key string) {
	c.t.Helper()
	selfSigned := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}
	web := &webSession{
		t:      c.t,
		client: http.Client{Transport: selfSigned, Timeout: time.Minute},
		origin: "https://" + c.Node(branch).Address,
	}
	c.until("the page accepts the key", 30*time.Second, func() error { // it opens a moment after the control socket
		form := url.Values{"key": {key}}.Encode()
		_, err := web.request("POST", "/unlock", "application/x-www-form-urlencoded", []byte(form))
		return err
	})
	c.procs[branch].Ready(30 * time.Second)
}

// secrets maps a description to the forms in which a disk could hold that secret.
type secrets map[string][]string

// encodings returns the forms in which binary data is commonly stored.
func encodings(data []byte) []string {
	jsonArray := strings.ReplaceAll(fmt.Sprint(data), " ", ",")
	return []string{string(data), hex.EncodeToString(data), base64.RawStdEncoding.EncodeToString(data), jsonArray}
}

func (c *diskCompany) searchStolenDisk(isEncrypted bool) {
	t, disk := c.t, c.disks["plzen"]
	store := c.Node("plzen").DataDir
	wanted := secrets{}
	if isEncrypted {
		c.formCompany("--encrypt")
		store = filepath.Join(store, "encrypted")
		wanted = c.diskKeys("plzen")
	} else {
		c.formCompany()
	}
	c.addSignedInUser("boris", "hq")
	c.addSignedInUser("petronela", "plzen")
	maps.Copy(wanted, c.plantMail())
	maps.Copy(wanted, readOfficeKeys(t, store))
	c.awaitCopies() // hq's backup is on this disk too, outside the encrypted directory

	c.cutPower("plzen")
	image, err := os.ReadFile(disk.image)
	if err != nil {
		t.Fatal(err)
	}
	if isEncrypted { // on a real machine, the system journal is on this disk too
		journal, err := os.ReadFile(c.Node("plzen").LogFile)
		if err != nil {
			t.Fatal(err)
		}
		image = append(image, journal...)
	}
	for name, forms := range wanted {
		count := 0
		for _, form := range forms {
			count += bytes.Count(image, []byte(form))
		}
		t.Logf("%s is on the disk %d times", name, count)
		if isEncrypted != (count == 0) {
			t.Errorf("encrypted: %t, but %s is on the disk %d times", isEncrypted, name, count)
		}
	}
	if isEncrypted {
		checkPolicy(t, disk.image, "/data/encrypted")
	}

	c.powerOn("plzen")
	c.serves("plzen", 2, time.Minute)
	web := c.signInToWebmail(t, c.User("plzen", 0), "plzen")
	for folder, subject := range map[string]string{"INBOX": plantedSubject, "Drafts": uploadSubject} {
		if _, err := web.findMessage(folder, subject); err != nil {
			t.Error(err)
		}
	}
}

const (
	plantedSubject = "Payroll"
	uploadSubject  = "Scanned contracts"
)

// plantMail has plzen's user receive a message, search for it, and save a draft with a large attachment.
func (c *diskCompany) plantMail() secrets {
	t, user, word := c.t, c.User("plzen", 0), NewID()
	author := c.User("hq", 0)
	sender, err := c.Submit(author, "hq")
	if err != nil {
		t.Fatal(err)
	}
	defer sender.Close()
	text := fmt.Sprintf("From: <%s>\r\nTo: <%s>\r\nSubject: %s\r\n\r\nThe code is %s.\r\n", author.Address, user.Address, plantedSubject, word)
	if err := sender.SendText(plantedSubject, text, user.Address); err != nil {
		t.Fatal(err)
	}

	web := c.signInToWebmail(t, user, "plzen")
	c.WaitFor("the search finds the message", time.Minute, func() bool {
		return strings.Contains(nodeText(web.get("/webmail?find="+word).root), plantedSubject)
	})

	line := []byte(NewID() + "\r\n") // 18 bytes, so that the Base64 text repeats too
	web.saveDraftWithFile(uploadSubject, bytes.Repeat(line, 12<<20/len(line)))
	return secrets{
		"the planted word":   {word},
		"the upload":         encodings(line),
		"the user's address": {user.Address},
	}
}

func (s *webSession) saveDraftWithFile(subject string, content []byte) {
	s.t.Helper()
	const action = "/webmail/write"
	values := formValues(s.form(s.get(action), action))
	values.Set("subject", subject)
	values.Set("do", "save")

	var body bytes.Buffer // it does not fail
	form := multipart.NewWriter(&body)
	for name, list := range values {
		for _, value := range list {
			form.WriteField(name, value)
		}
	}
	file, _ := form.CreateFormFile("file", "scan.bin")
	file.Write(content)
	form.Close()

	if _, err := s.request("POST", action, form.FormDataContentType(), body.Bytes()); err != nil {
		s.t.Fatal(err)
	}
}

// readOfficeKeys returns the secret parts of node.key and tls.pem.
func readOfficeKeys(t *testing.T, dir string) secrets {
	t.Helper()
	find := func(name, pattern string) string {
		text, err := os.ReadFile(filepath.Join(dir, name))
		found := regexp.MustCompile(pattern).FindSubmatch(text)
		if found == nil {
			t.Fatalf("%s has no key: %v", name, err)
		}
		return string(found[1])
	}
	seed, _ := hex.DecodeString(find("node.key", `(?m)^([0-9a-f]{64})$`)) // the pattern admits only valid digits
	return secrets{
		"node.key":         encodings(seed),
		"the mail TLS key": {find("tls.pem", `BEGIN [A-Z ]*PRIVATE KEY-----\n([^-]+)`)},
	}
}

// diskKeys returns what would open a branch's disk together with its readable file.
func (c *diskCompany) diskKeys(branch string) secrets {
	printed := c.saveRecoveryKey(branch)
	key, err := cryptdir.ParseKey(printed)
	if err != nil {
		c.t.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(c.Node(branch).DataDir, "unlock.json"))
	if err != nil {
		c.t.Fatal(err)
	}
	half := key.OtherHalf(JSON[cryptdir.File](c.t, string(text)).DiskHalf)
	return secrets{
		"the recovery key":  append(encodings(key[:]), printed, strings.ReplaceAll(printed, "-", "")),
		"the master's half": encodings(half[:]),
	}
}

// checkPolicy has e2fsprogs read a directory's encryption context from an unmounted image. The first three bytes are the
// version and the modes for contents and names (Linux's Documentation/filesystems/fscrypt.rst, "Encryption context").
func checkPolicy(t *testing.T, image, dir string) {
	t.Helper()
	const version2WithAES256 = "c (40) = 02 01 04 "
	if out := run(t, "debugfs", "-R", "ea_get -x "+dir+" c", image); !strings.Contains(out, version2WithAES256) {
		t.Errorf("%s has no version 2 policy with AES-256-XTS and AES-256-CTS:\n%s", dir, out)
	}
}
