// Runs go-mysql's canal on the database shop at a port, and prints each row change.
package main

import (
	"encoding/json"
	"errors"
	"log"
	"log/slog"
	"os"

	"github.com/go-mysql-org/go-mysql/canal"
	"github.com/go-mysql-org/go-mysql/mysql"
	"github.com/go-mysql-org/go-mysql/replication"
)

type object = map[string]any

type printer struct {
	canal.DummyEventHandler
	client *canal.Canal
}

func named(event *canal.RowsEvent, row int) object {
	values := object{}
	for i, value := range event.Rows[row] {
		if text, ok := value.([]byte); ok {
			value = string(text)
		}
		values[event.Table.Columns[i].Name] = value
	}
	return values
}

func (p *printer) OnRow(event *canal.RowsEvent) error {
	for row := 0; row < len(event.Rows); row++ {
		source := object{"table": event.Table.Name}
		change := object{"source": source}
		if event.Header == nil {
			change["op"] = "r"
		} else {
			source["file"] = p.client.SyncedPosition().Name
			source["pos"] = event.Header.LogPos
			source["row"] = row
		}
		if event.Action != canal.InsertAction {
			change["before"] = named(event, row)
		}
		if event.Action == canal.UpdateAction {
			row++
		}
		if event.Action != canal.DeleteAction {
			change["after"] = named(event, row)
		}
		if err := json.NewEncoder(os.Stdout).Encode(change); err != nil {
			return err
		}
	}
	return nil
}

func (*printer) OnPosSynced(
	_ *replication.EventHeader, position mysql.Position, _ mysql.GTIDSet, _ bool,
) error {
	text, err := json.Marshal(position)
	if err != nil {
		return err
	}
	if err := os.WriteFile("position.new", text, 0o600); err != nil {
		return err
	}
	return os.Rename("position.new", "position")
}

func follow(port string) error {
	config := canal.NewDefaultConfig()
	config.Addr, config.User, config.Password = "127.0.0.1:"+port, "repl", "secret"
	config.Dump.Databases = []string{"shop"}
	config.Logger = slog.Default()
	client, err := canal.NewCanal(config)
	if err != nil {
		return err
	}
	client.SetEventHandler(&printer{client: client})
	text, err := os.ReadFile("position")
	if errors.Is(err, os.ErrNotExist) {
		return client.Run()
	}
	var position mysql.Position
	if err := errors.Join(err, json.Unmarshal(text, &position)); err != nil {
		return err
	}
	return client.RunFrom(position)
}

func main() {
	log.Fatal(follow(os.Args[1]))
}
