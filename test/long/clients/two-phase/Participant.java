import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.util.Arrays;
import java.util.stream.Collectors;
import javax.sql.XAConnection;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;
import org.postgresql.xa.PGXADataSource;

/** Participant COMMAND NAME PORT [PORT] - see ../two-phase.pl. */
public class Participant {
    record Name(String name) implements Xid {
        public int getFormatId() { return 1; }
        public byte[] getGlobalTransactionId() { return name.getBytes(StandardCharsets.UTF_8); }
        public byte[] getBranchQualifier() { return "branch".getBytes(StandardCharsets.UTF_8); }
    }

    static XAConnection connect(String port) throws SQLException {
        PGXADataSource source = new PGXADataSource();
        source.setUrl("jdbc:postgresql://" + System.getenv("PGHOST") + ":" + port + "/" + System.getenv("PGDATABASE"));
        source.setUser(System.getenv("PGUSER"));
        return source.getXAConnection();
    }

    static void add(Connection connection, String name) throws SQLException {
        try (PreparedStatement update = connection.prepareStatement("UPDATE account SET amount = amount + 1 WHERE name = ?")) {
            update.setString(1, name);
            update.executeUpdate();
        }
    }

    static void run(String command, Name xid, String[] ports) throws SQLException, XAException {
        XAConnection connection = connect(ports[0]);
        XAResource resource = connection.getXAResource();

        switch (command) {
            case "recover" -> System.out.println(Arrays.stream(resource.recover(XAResource.TMSTARTRSCAN))
                .map(found -> new String(found.getGlobalTransactionId(), StandardCharsets.UTF_8)).sorted().collect(Collectors.joining(" ")));
            case "commit" -> resource.commit(xid, false);
            case "rollback" -> resource.rollback(xid);
            default -> {
                Connection session = connection.getConnection();

                resource.start(xid, XAResource.TMNOFLAGS);
                add(session, xid.name());
                resource.end(xid, XAResource.TMSUCCESS);
                if (command.equals("lose"))
                    add(connect(ports[1]).getConnection(), xid.name());
                if (!command.equals("one-phase"))
                    resource.prepare(xid);
                if (!command.equals("prepare"))
                    resource.commit(xid, command.equals("one-phase"));
            }
        }
    }

    public static void main(String[] args) throws SQLException {
        try {
            run(args[0], new Name(args[1]), Arrays.copyOfRange(args, 2, args.length));
        } catch (XAException error) {
            if (System.getenv("XA_CODES") != null)
                System.out.print(error.errorCode + " ");
            System.out.println(error.getCause() instanceof SQLException cause ? cause.getSQLState() : error.toString());
        }
    }
}
