// Command patternmatcher asks Docker's own library which paths each .dockerignore leaves out.
package main

import (
	"encoding/json"
	"log"
	"os"
	"path"
	"strings"

	"github.com/moby/patternmatcher"
	"github.com/moby/patternmatcher/ignorefile"
)

type question struct {
	Paths []string // each after its directory
	Files []string // contents of .dockerignore
}

type answer struct {
	Walked     []string // left out as Docker's builders ask, from the top down
	Documented []string // left out if the last line that matches wins
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func ask(file string, paths []string) answer {
	matcher := must(patternmatcher.New(must(ignorefile.ReadAll(strings.NewReader(file)))))
	result := answer{[]string{}, []string{}}
	directories := map[string]patternmatcher.MatchInfo{}
	for _, name := range paths {
		excluded, info, err := matcher.MatchesUsingParentResults(name, directories[path.Dir(name)])
		directories[name] = must(info, err)
		if excluded {
			result.Walked = append(result.Walked, name)
		}
		if must(matcher.MatchesOrParentMatches(name)) {
			result.Documented = append(result.Documented, name)
		}
	}
	return result
}

func main() {
	var asked question
	if err := json.NewDecoder(os.Stdin).Decode(&asked); err != nil {
		log.Fatal(err)
	}
	for _, file := range asked.Files {
		must(os.Stdout.Write(append(must(json.Marshal(ask(file, asked.Paths))), '\n')))
	}
}
