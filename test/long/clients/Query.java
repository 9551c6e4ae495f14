// java Query URL SQL - prints the first value of the result.
public class Query {
	public static void main(String[] args) throws Exception {
		try (var connection = java.sql.DriverManager.getConnection(args[0])) {
			var result = connection.createStatement().executeQuery(args[1]);

			result.next();
			System.out.println(result.getString(1));
		}
	}
}
