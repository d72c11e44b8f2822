package example;

import static org.assertj.core.api.Assertions.assertThat;

import dev.klamm.junit.KafkaLab;
import dev.klamm.junit.KlammTest;
import dev.klamm.junit.NewRecord;
import dev.klamm.junit.StoredRecord;
import org.junit.jupiter.api.Test;
import org.springframework.boot.test.context.SpringBootTest;

/** The application starts once, and each test begins with empty topics. */
@SpringBootTest
@KlammTest(topics = {"orders", "invoices"})
class BillingTest {
    @Test
    void anOrderIsBilled(KafkaLab kafka) {
        kafka.produce("orders", new NewRecord().value("apples"));

        kafka.await("topic invoices has exactly 1 record");
        assertThat(kafka.records("invoices")).extracting(StoredRecord::value).containsExactly("invoice for apples");
    }

    @Test
    void aRefusedInvoiceIsSentAgain(KafkaLab kafka) {
        var fault = kafka.fault("Produce topic=invoices times=2 error=NOT_ENOUGH_REPLICAS");

        kafka.produce("orders", new NewRecord().value("pears"));

        kafka.await("topic invoices has exactly 1 record");
        assertThat(fault.hits(2)).isEqualTo(2);
        assertThat(kafka.records("invoices")).extracting(StoredRecord::value).containsExactly("invoice for pears");
    }
}
