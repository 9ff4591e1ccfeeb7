// client DRIVER URL QUERY, for pgx and for lib/pq ("postgres"). clients.ts describes the output.
package main

import (
	"database/sql"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	_ "github.com/lib/pq"
)

func main() {
	pool, err := sql.Open(os.Args[1], os.Args[2])
	if err != nil {
		log.Fatal(err)
	}
	for {
		start := time.Now()
		var answer string
		if err := pool.QueryRow(os.Args[3]+" WHERE 1 = $1", 1).Scan(&answer); err != nil {
			answer = "failed: " + strings.ReplaceAll(err.Error(), "\n", " ")
		}
		fmt.Printf("%d ms: %s\n", time.Since(start).Milliseconds(), answer)
		time.Sleep(300 * time.Millisecond)
	}
}
