import java.sql.DriverManager;
import java.sql.ResultSet;
import java.sql.SQLException;

/** Prints what a browser shows of the database at a JDBC URL: tables, columns, keys and rows. */
public class Jdbc {
    public static void main(String[] args) throws SQLException {
        try (var connection = DriverManager.getConnection(args[0], "repl", "secret")) {
            var server = connection.getMetaData();
            var database = connection.getCatalog();
            for (var all = server.getCatalogs(); all.next(); ) {
                if (all.getString(1).equals(database)) {
                    System.out.println("database " + database);
                }
            }
            print("table", server.getTables(database, null, "%", null));
            print("procedure", server.getProcedures(database, null, "%"));
            print("function", server.getFunctions(database, null, "%"));
            var tables = server.getTables(database, null, "%", new String[] {"TABLE", "VIEW"});
            while (tables.next()) {
                var table = tables.getString("TABLE_NAME");
                print("column", server.getColumns(database, null, table, "%"));
                print("primary key", server.getPrimaryKeys(database, null, table));
                print("index", server.getIndexInfo(database, null, table, false, true));
                print("parent", server.getImportedKeys(database, null, table));
                print("child", server.getExportedKeys(database, null, table));
                print("identifier", server.getBestRowIdentifier(database, null, table, 0, true));
                try (var select = connection.prepareStatement(
                        "SELECT t.* FROM " + table + " t WHERE 1 = ? ORDER BY 1, 2")) {
                    select.setInt(1, 1);
                    select.setMaxRows(2);
                    var rows = select.executeQuery();
                    describe(rows);
                    print("row", rows);
                }
            }
        }
    }

    private static void describe(ResultSet rows) throws SQLException {
        var columns = rows.getMetaData();
        for (int i = 1; i <= columns.getColumnCount(); i++) {
            System.out.printf("result %s.%s %s(%d,%d) nullable=%d%n",
                    columns.getTableName(i), columns.getColumnName(i), columns.getColumnTypeName(i),
                    columns.getPrecision(i), columns.getScale(i), columns.isNullable(i));
        }
    }

    private static void print(String kind, ResultSet rows) throws SQLException {
        var columns = rows.getMetaData();
        while (rows.next()) {
            var line = new StringBuilder(kind);
            for (int i = 1; i <= columns.getColumnCount(); i++) {
                // Each server has its own estimate.
                if (!columns.getColumnLabel(i).equals("CARDINALITY")) {
                    line.append(" " + columns.getColumnLabel(i) + "=" + rows.getString(i));
                }
            }
            System.out.println(line);
        }
    }
}
