// A program with MongoDB's driver for Java. It throws at the first wrong answer. Argument: the server's URL.
import static com.mongodb.client.model.Accumulators.sum;
import static com.mongodb.client.model.Aggregates.group;
import static com.mongodb.client.model.Filters.eq;
import static com.mongodb.client.model.Filters.type;
import static com.mongodb.client.model.Updates.inc;

import com.mongodb.MongoClient;
import com.mongodb.MongoClientURI;
import com.mongodb.MongoWriteException;
import com.mongodb.client.MongoCollection;
import com.mongodb.client.model.FindOneAndUpdateOptions;
import com.mongodb.client.model.IndexOptions;
import com.mongodb.client.model.ReturnDocument;
import java.util.ArrayList;
import java.util.Date;
import java.util.List;
import org.bson.BsonType;
import org.bson.Document;

public class Shop {
    static void same(Object expected, Object found) {
        if (!expected.equals(found)) throw new AssertionError("expected " + expected + ", found " + found);
    }

    public static void main(String[] arguments) {
        try (MongoClient client = new MongoClient(new MongoClientURI(arguments[0]))) {
            MongoCollection<Document> account = client.getDatabase("shop").getCollection("account");
            account.createIndex(new Document("name", 1), new IndexOptions().unique(true));
            List<Document> many = new ArrayList<>();
            for (long id = 0; id < 500; id++) {
                many.add(new Document("_id", id).append("name", "n" + id).append("cents", 5L).append("age", 3)
                    .append("at", new Date(id)));
            }
            account.insertMany(many);
            same(many, account.find().batchSize(70).into(new ArrayList<>()));
            same(1L, account.updateOne(eq("_id", 7), inc("cents", 1)).getModifiedCount());
            same(6L, account.find(eq("name", "n7")).first().getLong("cents"));
            same(500L, account.count(type("cents", BsonType.INT64)));
            same(2501L, account.aggregate(List.of(group(null, sum("all", "$cents")))).first().getLong("all"));
            same(1L, account.findOneAndUpdate(eq("_id", "next"), inc("cents", 1L),
                new FindOneAndUpdateOptions().upsert(true).returnDocument(ReturnDocument.AFTER)).getLong("cents"));
            try {
                account.insertOne(new Document("name", "n1"));
                throw new AssertionError("a duplicate was accepted");
            } catch (MongoWriteException error) {
                same(11000, error.getCode());
            }
            same(List.of("account"), client.getDatabase("shop").listCollectionNames().into(new ArrayList<>()));
            same(501L, account.deleteMany(new Document()).getDeletedCount());
        }
    }
}
