import java.sql.*;

/** Client URL QUERY. clients.ts describes the output. */
class Client {
  public static void main(String[] args) throws Exception {
    Connection connection = null;
    for (;; Thread.sleep(300)) {
      long start = System.nanoTime();
      String answer;
      try {
        if (connection == null) connection = DriverManager.getConnection(args[0], null, System.getenv("PGPASSWORD"));
        var statement = connection.prepareStatement(args[1] + " WHERE 1 = ?");
        statement.setInt(1, 1);
        var rows = statement.executeQuery();
        rows.next();
        answer = rows.getString(1);
        statement.close();
      } catch (SQLException error) {
        answer = "failed: " + error.toString().replace('\n', ' ');
        if (connection != null) connection.close();
        connection = null;
      }
      System.out.println((System.nanoTime() - start) / 1000000 + " ms: " + answer);
    }
  }
}
