// java Writers WORKLOAD ROUNDS PORT... - see ../replay.pl.
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.concurrent.FutureTask;

public class Writers {
	static int work(String workload, Connection connection) throws SQLException {
		try (var add = connection.prepareStatement("UPDATE counter SET n = n + ? WHERE id = 1", new String[] {"n"})) {
			add.setInt(1, 1);
			if (workload.equals("statement"))
				return add.executeUpdate();
			if (workload.equals("batch")) {
				for (int i = 0; i < 3; i++)
					add.addBatch();
				return java.util.Arrays.stream(add.executeBatch()).sum();
			}
		}
		try (var statement = connection.createStatement()) {
			connection.setAutoCommit(false);
			var entry = statement.executeQuery("INSERT INTO entry DEFAULT VALUES RETURNING id");
			entry.next();
			int id = entry.getInt(1);
			statement.addBatch("UPDATE counter SET n = n + 1 WHERE id = 1");
			statement.addBatch("UPDATE entry SET done = true WHERE id = " + id);
			int added = statement.executeBatch()[1];
			connection.commit();
			return added;
		}
	}

	static int write(String workload, int rounds, String port) throws SQLException {
		var url = "jdbc:postgresql://127.0.0.1:" + port + "/" + System.getenv("PGDATABASE") + "?user=" + System.getenv("PGUSER")
			+ (System.getenv("POOLED").isEmpty() ? "" : "&prepareThreshold=0");
		int added = 0;

		try (var connection = DriverManager.getConnection(url)) {
			for (int i = 0; i < rounds; i++)
				added += work(workload, connection);
		}
		return added;
	}

	public static void main(String[] args) throws Exception {
		var tasks = new ArrayList<FutureTask<Integer>>();
		int added = 0;

		for (int i = 4; i < 2 * args.length; i++) {
			var port = args[i / 2];

			tasks.add(new FutureTask<>(() -> write(args[0], Integer.parseInt(args[1]), port)));
			new Thread(tasks.get(tasks.size() - 1)).start();
		}
		for (var task : tasks)
			added += task.get();
		System.out.println(added);
	}
}
