// Command portainer simulates Portainer's server and its agent for tests: the part of their APIs that Metalswarm uses.
//
// Source of paths, statuses and texts: Portainer 2.23, api/http/handler and api/http/security. The licences of the
// Business Edition are in no public source; their paths and fields are those of Portainer's Terraform provider.
package main

import (
	"bytes"
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"log"
	"math/big"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	version   = "2.45.3"
	cookie    = "portainer_api_key"
	agentPort = ":9001"
	signature = "X-PortainerAgent-PublicKey"
)

func main() {
	agent := flag.Bool("agent", false, "be an agent, not a server")
	business := flag.Bool("business", false, "be the Business Edition")
	bind := flag.String("bind-https", ":9443", "address of the API")
	data := flag.String("data", "/data", "folder of the server's data")
	password := flag.String("admin-password-file", "", "file with the first password of the user admin")
	flag.Parse()
	if *agent {
		handler, err := newAgent(os.Getenv("AGENT_CLUSTER_ADDR"))
		if err != nil {
			log.Fatal(err)
		}
		log.Fatal(serve(cmp.Or(os.Getenv("AGENT_ADDR"), agentPort), handler))
	}
	s, err := open(*data, *password, *business)
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(serve(*bind, s.handler()))
}

// serve answers with a certificate of its own, as both programs do.
func serve(address string, handler http.Handler) error {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().AddDate(5, 0, 0)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &private.PublicKey, private)
	if err != nil {
		return err
	}
	own := &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}}}
	server := &http.Server{Addr: address, Handler: handler, TLSConfig: own, ReadHeaderTimeout: 10 * time.Second}
	return server.ListenAndServeTLS("", "")
}

// agents reaches agents, whose certificates nobody can verify.
var agents = &http.Client{Timeout: 3 * time.Second, Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}

// forward answers with the result of a GET request that has the signature of a server.
func forward(w http.ResponseWriter, client *http.Client, url, server string) {
	request, err := http.NewRequest(http.MethodGet, url, nil)
	if err != nil {
		refuse(w, http.StatusBadRequest, "Invalid request", err.Error())
		return
	}
	request.Header.Set(signature, server)
	answer, err := client.Do(request)
	if err != nil {
		refuse(w, http.StatusBadGateway, "Proxy failure", err.Error())
		return
	}
	defer answer.Body.Close()
	w.WriteHeader(answer.StatusCode)
	io.Copy(w, answer.Body)
}

type environment struct {
	ID   int    `json:"Id"`
	Name string `json:"Name"`
	URL  string `json:"URL"`
	Type int    `json:"Type"`
}

type licence struct {
	Key string `json:"licenseKey"`
}

// server is the content of its data folder.
type server struct {
	mu       sync.Mutex
	path     string
	business bool

	Instance     string
	Password     string // digest; empty without an administrator
	Environments []environment
	LastID       int
	Licences     []licence
}

func open(folder, passwordFile string, business bool) (*server, error) {
	s := &server{path: filepath.Join(folder, "portainer.json"), business: business, Instance: rand.Text()}
	text, err := os.ReadFile(s.path)
	if err == nil {
		err = json.Unmarshal(text, s)
	} else if errors.Is(err, fs.ErrNotExist) {
		err = os.MkdirAll(folder, 0o700)
	}
	if err != nil || passwordFile == "" {
		return s, err
	}
	first, err := os.ReadFile(passwordFile)
	if err != nil {
		return nil, err
	}
	if s.Password != "" {
		log.Print("instance already has an administrator user defined, skipping admin password related flags.")
		return s, nil
	}
	s.Password = digest(strings.TrimSuffix(string(first), "\n"))
	return s, s.save()
}

func (s *server) save() error {
	text, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return os.WriteFile(s.path, text, 0o600)
}

func digest(password string) string {
	sum := sha256.Sum256([]byte(password))
	return hex.EncodeToString(sum[:])
}

func (s *server) handler() http.Handler {
	api := http.NewServeMux()
	api.HandleFunc("GET /api/system/status", func(w http.ResponseWriter, _ *http.Request) {
		reply(w, map[string]string{"Version": version, "InstanceID": s.Instance})
	})
	api.HandleFunc("GET /api/users/admin/check", s.checkAdmin)
	api.HandleFunc("POST /api/auth", s.authenticate)
	api.HandleFunc("PUT /api/users/1/passwd", s.private(s.changePassword))
	api.HandleFunc("GET /api/endpoints", s.private(func(w http.ResponseWriter, _ *http.Request) { reply(w, s.Environments) }))
	api.HandleFunc("POST /api/endpoints", s.private(s.addEnvironment))
	api.HandleFunc("DELETE /api/endpoints/{id}", s.private(s.deleteEnvironment))
	api.HandleFunc("GET /api/endpoints/{id}/docker/{path...}", s.private(s.askEnvironment))
	if s.business {
		api.HandleFunc("GET /api/licenses", s.private(func(w http.ResponseWriter, _ *http.Request) { reply(w, s.Licences) }))
		api.HandleFunc("POST /api/licenses/add", s.private(s.addLicence))
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if _, err := r.Cookie(cookie); err == nil && r.Method != http.MethodGet {
			http.Error(w, "Forbidden - CSRF token not found in request", http.StatusForbidden)
			return
		}
		api.ServeHTTP(w, r)
	})
}

func (s *server) token() string { return digest(s.Instance + s.Password) }

func (s *server) private(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer "+s.token() {
			refuse(w, http.StatusUnauthorized, "A valid authorization token is missing", "Unauthorized")
			return
		}
		next(w, r)
	}
}

func (s *server) checkAdmin(w http.ResponseWriter, _ *http.Request) {
	if s.Password == "" {
		refuse(w, http.StatusNotFound, "No administrator account found inside the database", "Object not found inside the database")
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

func (s *server) authenticate(w http.ResponseWriter, r *http.Request) {
	var login struct{ Username, Password string }
	if json.NewDecoder(r.Body).Decode(&login) != nil || login.Username == "" || login.Password == "" {
		refuse(w, http.StatusBadRequest, "Invalid request payload", "Invalid username")
		return
	}
	if login.Username != "admin" || s.Password == "" || digest(login.Password) != s.Password {
		refuse(w, http.StatusUnprocessableEntity, "Invalid credentials", "Unauthorized")
		return
	}
	http.SetCookie(w, &http.Cookie{Name: cookie, Value: s.token(), Path: "/", HttpOnly: true, SameSite: http.SameSiteStrictMode})
	reply(w, map[string]string{"jwt": s.token()})
}

func (s *server) changePassword(w http.ResponseWriter, r *http.Request) {
	var given struct{ Password, NewPassword string }
	switch {
	case json.NewDecoder(r.Body).Decode(&given) != nil || given.NewPassword == "":
		refuse(w, http.StatusBadRequest, "Invalid request payload", "Invalid new password")
	case digest(given.Password) != s.Password:
		refuse(w, http.StatusForbidden, "Current password doesn't match", "Current password does not match the password provided. Please try again")
	case len(given.NewPassword) < 12:
		refuse(w, http.StatusBadRequest, "Password does not meet the minimum strength requirements", "")
	default:
		s.Password = digest(given.NewPassword)
		if err := s.save(); err != nil {
			refuse(w, http.StatusInternalServerError, "Unable to persist user changes inside the database", err.Error())
			return
		}
		w.WriteHeader(http.StatusNoContent)
	}
}

func (s *server) addEnvironment(w http.ResponseWriter, r *http.Request) {
	if err := r.ParseMultipartForm(1 << 20); err != nil || r.FormValue("Name") == "" {
		refuse(w, http.StatusBadRequest, "Invalid request payload", "Invalid environment name")
		return
	}
	for _, field := range []string{"TLS", "TLSSkipVerify", "TLSSkipClientVerify"} {
		if r.FormValue(field) != "true" || r.FormValue("EndpointCreationType") != "2" {
			refuse(w, http.StatusBadRequest, "Invalid request payload", "The simulation knows only agents, whose certificates nobody can verify")
			return
		}
	}
	wanted := environment{Name: r.FormValue("Name"), URL: r.FormValue("URL"), Type: 2}
	if slices.ContainsFunc(s.Environments, func(one environment) bool { return one.Name == wanted.Name }) {
		refuse(w, http.StatusConflict, "Name is not unique", "")
		return
	}
	if err := s.ask(wanted.URL); err != nil {
		refuse(w, http.StatusInternalServerError, "Unable to initiate communications with environment", err.Error())
		return
	}
	s.LastID++
	wanted.ID = s.LastID
	s.Environments = append(s.Environments, wanted)
	s.saved(w, wanted)
}

// find returns the index of the request's environment. Without one, it answers the request and returns -1.
func (s *server) find(w http.ResponseWriter, r *http.Request) int {
	i := slices.IndexFunc(s.Environments, func(e environment) bool { return fmt.Sprint(e.ID) == r.PathValue("id") })
	if i < 0 {
		refuse(w, http.StatusNotFound, "No such environment", "")
	}
	return i
}

func (s *server) deleteEnvironment(w http.ResponseWriter, r *http.Request) {
	if i := s.find(w, r); i >= 0 {
		s.Environments = slices.Delete(s.Environments, i, i+1)
		s.saved(w, nil)
	}
}

func (s *server) askEnvironment(w http.ResponseWriter, r *http.Request) {
	if i := s.find(w, r); i >= 0 {
		forward(w, agents, strings.Replace(s.Environments[i].URL, "tcp:", "https:", 1)+"/"+r.PathValue("path"), s.Instance)
	}
}

// ask contacts an agent, first without a signature.
func (s *server) ask(url string) error {
	for _, path := range []string{"/ping", "/info"} {
		request, err := http.NewRequest(http.MethodGet, strings.Replace(url, "tcp:", "https:", 1)+path, nil)
		if err != nil {
			return err
		}
		if path != "/ping" {
			request.Header.Set(signature, s.Instance)
		}
		answer, err := agents.Do(request)
		if err != nil {
			return err
		}
		text, _ := io.ReadAll(answer.Body)
		answer.Body.Close()
		if bytes.Contains(text, []byte("Invalid request signature")) {
			return errors.New("agent already paired with another Portainer instance")
		}
	}
	return nil
}

func (s *server) addLicence(w http.ResponseWriter, r *http.Request) {
	var given struct{ Key string }
	if json.NewDecoder(r.Body).Decode(&given) != nil || given.Key == "" {
		refuse(w, http.StatusBadRequest, "Invalid request payload", "Missing license key")
		return
	}
	s.Licences = append(s.Licences, licence{given.Key})
	s.saved(w, map[string][]string{"conflictingKeys": {}})
}

func (s *server) saved(w http.ResponseWriter, answer any) {
	if err := s.save(); err != nil {
		refuse(w, http.StatusInternalServerError, "Unable to persist the change inside the database", err.Error())
		return
	}
	reply(w, answer)
}

func reply(w http.ResponseWriter, answer any) {
	w.Header().Set("Content-Type", "application/json")
	json.NewEncoder(w).Encode(answer)
}

func refuse(w http.ResponseWriter, status int, message, details string) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	json.NewEncoder(w).Encode(map[string]string{"message": message, "details": details})
}
