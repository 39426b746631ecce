// Prints what JDBC's metadata calls answer, a line for each row. The argument is the URL of a database with shop.sql.
import java.sql.*;
import java.util.*;

public class Metadata {
    interface Call { ResultSet run() throws SQLException; }

    // These hold oids, sizes, or the catalog's name, which differ between servers.
    static final Set<String> SKIPPED = Set.of("specific_name", "cardinality", "pages");

    static void show(String name, Call call) {
        try (ResultSet rows = call.run()) {
            ResultSetMetaData columns = rows.getMetaData();
            while (rows.next()) {
                StringBuilder line = new StringBuilder(name + ":");
                for (int i = 1; i <= columns.getColumnCount(); i++)
                    if (!SKIPPED.contains(columns.getColumnLabel(i).toLowerCase()))
                        line.append(" ").append(rows.getString(i));
                System.out.println(line);
            }
        } catch (SQLException error) {
            System.out.println(name + " FAILS: " + error.getMessage());
        }
    }

    public static void main(String[] arguments) throws SQLException {
        try (Connection connection = DriverManager.getConnection(arguments[0])) {
            DatabaseMetaData meta = connection.getMetaData();
            show("schemas", meta::getSchemas);
            for (String schema : List.of("public", "stock")) {
                show("tables", () -> meta.getTables(null, schema, "%", null));
                show("columns", () -> meta.getColumns(null, schema, "%", "%"));
                show("functions", () -> meta.getFunctions(null, schema, "%"));
                show("function columns", () -> meta.getFunctionColumns(null, schema, "%", "%"));
                show("procedures", () -> meta.getProcedures(null, schema, "%"));
                show("procedure columns", () -> meta.getProcedureColumns(null, schema, "%", "%"));
                show("types", () -> meta.getUDTs(null, schema, "%", null));
            }
            for (String table : List.of("customer", "order", "item")) {
                show("primary key", () -> meta.getPrimaryKeys(null, null, table));
                show("imported", () -> meta.getImportedKeys(null, null, table));
                show("exported", () -> meta.getExportedKeys(null, null, table));
                show("indexes", () -> meta.getIndexInfo(null, null, table, false, true));
                show("best row", () -> meta.getBestRowIdentifier(null, null, table, 0, true));
                show("version", () -> meta.getVersionColumns(null, null, table));
            }
            show("cross", () -> meta.getCrossReference(null, null, "customer", null, null, "order"));
            show("rights", () -> meta.getTablePrivileges(null, "stock", "item"));
            show("column rights", () -> meta.getColumnPrivileges(null, "public", "log", "at"));
            Set<String> types = new TreeSet<>();
            for (ResultSet rows = meta.getTypeInfo(); rows.next();) types.add(rows.getString(1));
            System.out.println(types.containsAll(List.of("int4", "serial", "mood", "_mood", "year")) + " "
                + meta.getMaxColumnsInIndex() + " " + meta.getMaxTableNameLength() + " "
                + meta.getSQLKeywords().contains("ilike") + " " + meta.getCatalogs().next());
            try (ResultSet rows = connection.createStatement().executeQuery("SELECT * FROM customer ORDER BY id")) {
                ResultSetMetaData columns = rows.getMetaData();
                rows.next();
                for (int i = 1; i <= columns.getColumnCount(); i++)
                    System.out.println(columns.getColumnLabel(i) + " " + columns.getColumnType(i) + " "
                        + columns.getColumnClassName(i) + " " + columns.getPrecision(i) + " " + rows.getObject(i));
                System.out.println(Arrays.toString((Object[]) rows.getArray("felt").getArray()));
            }
        }
    }
}
